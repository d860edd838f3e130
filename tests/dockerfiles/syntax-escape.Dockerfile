# escape=`
FROM base:1
ENV WINDOWS=c:\dir
RUN echo one `
  two >/out
# not buildah: it drops the backslash
