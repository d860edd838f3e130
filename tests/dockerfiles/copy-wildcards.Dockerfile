FROM base:1
COPY *.txt /star/
COPY ?.md /question/
COPY [ab].txt /class/
COPY dir/* /flattened/
