FROM base:1
COPY links /links
COPY links/relative /followed/
RUN ln -s /data /shortcut
COPY b.txt /shortcut/
