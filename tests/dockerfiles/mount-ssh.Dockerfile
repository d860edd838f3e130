FROM base:1
RUN --mount=type=ssh test -S "$SSH_AUTH_SOCK" && echo socket >/out
# flags: --ssh default=ssh-key
