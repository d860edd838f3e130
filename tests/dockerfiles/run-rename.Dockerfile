FROM base:1
ADD tree.tar /
RUN mv /tree/bin /moved
