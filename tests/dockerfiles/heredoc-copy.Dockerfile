FROM base:1
ARG NAME=world
COPY <<EOF /expanded
hello $NAME
EOF
COPY --chmod=755 <<-"EOF" /literal
	hello $NAME
	EOF
COPY <<one <<two /data/
1
one
2
two
# not buildah: it has no heredocs
