ARG NAME=base
ARG TAG=none
FROM ${NAME}:${TAG}
RUN echo "before=$TAG" >/out
ARG TAG
RUN echo "after=$TAG" >>/out
# flags: --build-arg TAG=1
