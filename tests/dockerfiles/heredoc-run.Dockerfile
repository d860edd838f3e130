FROM base:1
RUN <<EOF
word=script
echo $word >/script
EOF
RUN <<EOF
#!/bin/sh -e
echo "${-##*e*}shebang" >/shebang
EOF
RUN cat <<ONE >/one && cat <<TWO >/two
1
ONE
2
TWO
# not buildah: it has no heredocs
