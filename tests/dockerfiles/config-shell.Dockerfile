FROM base:1
SHELL ["/bin/env", "FROM_SHELL=yes", "sh", "-c"]
RUN echo "$FROM_SHELL" >/out
CMD echo done
# not buildah: it ignores SHELL in CMD
