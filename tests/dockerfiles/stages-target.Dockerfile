FROM base:1 AS unused
RUN false

FROM base:1 AS wanted
RUN echo wanted >/out

FROM missing:1
# flags: --target wanted
