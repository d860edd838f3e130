FROM base:1
EXPOSE 8000-8002
# not buildah: it does not expand ranges
