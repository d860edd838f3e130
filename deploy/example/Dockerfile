# `make-image --base` makes this image from Debian's packages, so no registry is needed.
FROM example:base
RUN mkdir -p /etc/nginx /srv/www
COPY --chmod=644 nginx.conf /etc/nginx/
COPY --chmod=644 index.txt /srv/www/
USER web
EXPOSE 8080
STOPSIGNAL SIGQUIT
CMD ["nginx", "-e", "stderr"]
