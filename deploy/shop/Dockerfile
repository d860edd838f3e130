# deploy/example/make-python makes this image from Debian's packages, so no registry is needed.
FROM example-python:1
ENV PYTHONUNBUFFERED=1
# The base image has no bytecode, which every container would otherwise compile at startup.
RUN python3 -c 'import http.server, psycopg2, redis'
WORKDIR /app
COPY shop.py .
CMD ["python3", "shop.py", "web"]
