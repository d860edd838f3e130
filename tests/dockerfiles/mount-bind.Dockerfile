FROM base:1 AS tools
RUN echo stage >/data/file

FROM base:1
RUN --mount=type=bind,source=dir,target=/tmp cat /tmp/one.txt >/from-context
RUN --mount=type=bind,from=tools,source=/data,target=/tmp cat /tmp/file >/from-stage
# not buildah: it removes the mount point
