services:
  built:
    build:
      # A second execution of this step would produce another image.
      dockerfile_inline: |
        FROM example:1
        USER root
        RUN cat /proc/sys/kernel/random/uuid >/srv/www/index.txt
        USER web
    x-routes: ["built.test:8080"]
    ports: ["8080:8080"]
    environment: {B: two, A: 1}
    labels: [tier=front]
    healthcheck:
      test: wget -qO /dev/null http://127.0.0.1:8080/healthz
      start_period: 30s
      start_interval: 1s
    deploy:
      placement: {constraints: [node.hostname == w1]}
      resources: {limits: {memory: 128M}}
      update_config: {order: start-first, monitor: 100ms}
  # It has one task, so requests to the other nodes' proxies cross the encrypted data path.
  web:
    image: example:1
    x-routes: [{host: shop.example.com, port: 8080, tls-secret: tls}]
    networks: {private: {aliases: [www]}}
    secrets: [{source: tls, target: bundle, uid: "0", mode: 0400}]
    volumes: ["data:/data"]
    tmpfs: [/scratch]
    stop_grace_period: 5s
    deploy:
      placement: {constraints: [node.hostname == w2]}
networks:
  private: {driver_opts: {encrypted: ""}}
secrets:
  tls: {external: true}
volumes:
  data:
