FROM base:1
COPY logs /logs
