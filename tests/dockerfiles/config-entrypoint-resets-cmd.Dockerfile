FROM base:1
ENTRYPOINT echo shell form
