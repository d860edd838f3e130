FROM base:1
ADD one.tar.gz /gzip/
ADD one.xz /xz/
ADD plain.tar.gz dir /plain/
