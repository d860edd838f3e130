FROM base:1
RUN echo old >/data/a.txt && echo kept >/data/kept
COPY --link --chown=5:6 a.txt /data/a.txt
COPY --link dir/sub /linked
RUN chown 0:0 /data
# not buildah: it has no --link
