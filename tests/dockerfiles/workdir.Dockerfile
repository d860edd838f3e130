FROM base:1
ENV NAME=app
WORKDIR /srv
WORKDIR $NAME/../$NAME/src
COPY a.txt .
COPY b.txt relative/
RUN pwd >pwd
