FROM base:1
RUN echo "$NO_PROXY" >/out
# flags: --build-arg NO_PROXY=example.com
