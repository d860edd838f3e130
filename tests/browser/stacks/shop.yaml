x-server: &server
  stop_signal: SIGKILL
  command: [sh, -c, 'echo "listening on port 8080"; exec httpd -f -vv -p 8080 -h /www']

services:
  web:
    <<: *server
    image: shoal.internal/shop/web:2.4.1
    x-routes: ["shop.test:8080"]
    configs: [settings]
    deploy:
      replicas: 3
      resources: {reservations: {cpus: "0.1", memory: 256M}}
  api:
    <<: *server
    image: shoal.internal/shop/api:1.9.0
    x-routes: ["api.shop.test:8080"]
    secrets: [db_password]
    deploy:
      replicas: 2
      resources: {reservations: {cpus: "0.2", memory: 512M}}
  db:
    <<: *server
    image: shoal.internal/shop/db:17
    secrets: [db_password]
    volumes: ["data:/data"]
    deploy:
      placement: {constraints: [node.hostname==m1]}
  recommender:
    <<: *server
    image: shoal.internal/shop/api:1.9.0
    deploy:
      placement: {constraints: [node.labels.gpu==true]}
  backup:
    image: shoal.internal/shop/db:17
    command: [echo, backup complete]
    deploy:
      mode: replicated-job
      x-schedule: "0 3 * * *"

volumes:
  data:
secrets:
  db_password: {file: password.txt}
configs:
  settings: {content: "currency = EUR"}
