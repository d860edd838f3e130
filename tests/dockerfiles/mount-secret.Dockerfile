FROM base:1
RUN --mount=type=secret,id=token cat /run/secrets/token >/out && stat -c '%a %u' /run/secrets/token >>/out
RUN test ! -s /run/secrets/token
# flags: --secret id=token,src=secret.txt
