# No constraint keeps these services together: only their data does.
services:
  one: &service
    image: test:1
    volumes: ["uploads:/uploads", "./state:/state", "./site.conf:/site.conf:ro"]
    deploy:
      update_config: {monitor: 100ms}
  two: *service
volumes:
  uploads:
