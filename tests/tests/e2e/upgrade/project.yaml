name: project
services:
  server:
    image: example:1
    ports: ["8090:8080"]
    restart: unless-stopped
  client:
    image: test:1
    depends_on: [server]
    volumes: ["data:/data"]
volumes:
  data:
