FROM base:1
RUN --mount=type=secret,id=token,env=TOKEN echo "$TOKEN" | grep . >/out
RUN --mount=type=secret,id=token,target=/key,uid=101,mode=0440 stat -c '%a %u' /key >>/out
RUN --mount=type=secret,id=optional test ! -e /run/secrets/optional
# flags: --secret id=token,src=secret.txt
# not buildah: it has no env option
