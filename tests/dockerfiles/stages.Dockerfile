FROM base:1 AS common
ENV SHARED=yes
RUN echo common >/common

FROM common AS left
RUN echo left >/left

FROM common AS right
RUN echo right >/right

FROM common
COPY --from=left /left /
COPY --from=2 /right /
