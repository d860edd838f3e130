FROM base:1
COPY --exclude=**/*.md --exclude=b src /src/
# not buildah: it has no --exclude
