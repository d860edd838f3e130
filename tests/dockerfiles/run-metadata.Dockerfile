FROM base:1
RUN echo one >/data/file && ln /data/file /data/hard && ln -s file /data/soft && mkfifo /data/pipe
RUN mkdir -m 1770 /sticky && chown 3:4 /sticky && chmod 600 /etc/passwd
