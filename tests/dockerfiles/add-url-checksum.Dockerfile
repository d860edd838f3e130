FROM base:1
ARG HTTP
ADD --checksum=sha256:241fc234ac0c3cd1d85cd766800a72dc79a46f62fc29e99b1b3e2a41bfeece2b --chmod=644 $HTTP/download.txt /checked
ADD $HTTP/one.tar /tmp/
RUN find /tmp -type f >/not-unpacked && rm /tmp/one.tar
# not buildah: it has no --checksum
