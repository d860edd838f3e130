FROM base:1
ONBUILD COPY a.txt /triggered/
ONBUILD RUN cat /triggered/a.txt >/out
