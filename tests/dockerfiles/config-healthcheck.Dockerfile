FROM base:1
HEALTHCHECK --interval=5s --timeout=2s --start-period=1m --retries=4 CMD test -e /ready
