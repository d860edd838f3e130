services:
  web:
    build: .
    ports: ["8080:8080"]
    x-routes: ["example.test:8080"]
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:8080/healthz"]
      start_period: 30s
      start_interval: 1s
    deploy:
      replicas: 3
      update_config: {order: start-first, failure_action: rollback, monitor: 1s}
      rollback_config: {order: start-first, monitor: 1s}
