FROM base:1
COPY --chown=web:web a.txt /names
COPY --chown=5:6 a.txt /numbers
COPY --chown=7 a.txt /user-only
COPY --chown=web:6 dir /new/tree
