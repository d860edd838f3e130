FROM base:1
MAINTAINER Example <team@example.com>
LABEL one=1 "two words"="a b"
LABEL one=replaced
EXPOSE 80 53/udp
VOLUME /data /cache
VOLUME ["/json"]
STOPSIGNAL SIGQUIT
USER web:web
ENTRYPOINT ["echo", "entry"]
CMD ["argument"]
# flags: --label flag=set
