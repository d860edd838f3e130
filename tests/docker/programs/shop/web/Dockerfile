FROM test:1
# `compose watch` runs rm in the container.
RUN ["/bin/busybox", "--install", "-s", "/bin"]
COPY site /site
RUN ln -s /receipts /site/receipts
CMD ["httpd", "-f", "-h", "/site"]
