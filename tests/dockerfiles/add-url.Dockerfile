FROM base:1
ARG HTTP
ADD $HTTP/download.txt /downloads/
ADD --chown=web:web $HTTP/download.txt /renamed
