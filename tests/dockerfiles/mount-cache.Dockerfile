FROM base:1
RUN --mount=type=cache,target=/data echo cached >/data/file
RUN --mount=type=cache,target=/data cat /data/file >/out
# not buildah: it removes the mount point
