FROM base:1
COPY dir /one
COPY dir/ /two/
COPY src/a dir/sub /one/sub/
