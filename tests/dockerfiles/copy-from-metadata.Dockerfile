FROM base:1 AS source
ADD tree.tar /
RUN chmod 2755 /tree/bin

FROM base:1
COPY --from=source /tree /copied
