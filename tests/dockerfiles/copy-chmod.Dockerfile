FROM base:1
COPY --chmod=600 a.txt /
COPY --chmod=0750 dir/sub /data/
