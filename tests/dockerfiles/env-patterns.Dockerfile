FROM base:1
ARG FILE=app.tar.gz
LABEL a=${FILE%.*} b=${FILE%%.*} c=${FILE#*.} d=${FILE##*.} e=${FILE/a/A} f=${FILE//a/A}
# not buildah: it has no pattern operators
