FROM base:1
COPY a.txt /renamed.txt
COPY a.txt b.txt /several/
COPY a.txt /data
COPY ["with space.txt", "/deep/er/"]
COPY one.tar.gz /tmp/
RUN ls /tmp >/not-unpacked && rm /tmp/one.tar.gz
