FROM base:1
COPY dir /tree
RUN rm /etc/group /tree/one.txt
RUN rm -r /tree/sub && mkdir /tree/sub && echo new >/tree/sub/new
RUN rm -r /data && echo file >/data
