FROM base:1
ADD tree.tar /
RUN mv /tree/bin /moved
# not buildah: its vfs driver renames the directory, and overlayfs makes mv copy it
