FROM base:1
COPY --from=base:1 /etc/group /copied
