FROM base:1
COPY modes /modes
# not buildah: it clears the setuid bit
