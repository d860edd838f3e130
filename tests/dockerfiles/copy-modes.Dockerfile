FROM base:1
COPY modes /modes
