# Release 0.2 spreads these services, which splits the volume. No constraint keeps a later version from moving them together.
services:
  one: &service
    image: test:1
    volumes: ["uploads:/uploads", "./state:/state", "./site.conf:/site.conf:ro"]
    deploy:
      update_config: {monitor: 100ms}
  two: *service
volumes:
  uploads:
