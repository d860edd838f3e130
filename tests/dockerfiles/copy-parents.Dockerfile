FROM base:1
COPY --parents src/*/main.go /all/
COPY --parents src/./a/notes.md /pivot/
# not buildah: it has no --parents
