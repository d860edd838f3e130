FROM base:1
ADD tree.tar /opt/
