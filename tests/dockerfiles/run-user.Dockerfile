FROM base:1
USER web
RUN id -u >/tmp/web && id -g >>/tmp/web
USER 5:6
RUN ["touch", "/tmp/numeric"]
COPY a.txt /
