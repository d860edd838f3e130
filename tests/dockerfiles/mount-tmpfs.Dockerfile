FROM base:1
RUN --mount=type=tmpfs,target=/data echo scratch >/data/file && cat /data/file >/out
# not buildah: it removes the mount point
