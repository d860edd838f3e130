FROM scratch
COPY a.txt /
WORKDIR /work
CMD ["/a.txt"]
