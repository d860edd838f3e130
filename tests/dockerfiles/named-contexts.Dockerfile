FROM alias
COPY --from=extra file.txt /
# flags: --build-context extra=named --build-context alias=docker-image://base:1
