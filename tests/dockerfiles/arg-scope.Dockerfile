FROM base:1 AS first
ARG ONE=first
RUN echo "$ONE" >/first

FROM base:1
COPY --from=first /first /
ARG TWO=default
ARG THREE=default
ENV FOUR=env
RUN echo "[$ONE] $TWO $THREE $FOUR" >/second
# flags: --build-arg THREE=flag --build-arg FOUR=flag
