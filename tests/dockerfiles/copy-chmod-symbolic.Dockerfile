FROM base:1
COPY --chmod=u+x,go-r a.txt /
# not buildah: it has only octal modes
