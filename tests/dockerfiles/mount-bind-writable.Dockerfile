FROM base:1
RUN --mount=source=dir,target=/new/dir,rw touch /new/dir/discarded && ls /new/dir >/out
RUN --mount=source=a.txt,target=/file cat /file >>/out && ! touch /file
# not buildah: it leaves mount points, and writes to the context
