services:
  db:
    image: empty:1
    command: [/busybox, sleep, "1000000"]
    stop_grace_period: 0s
    volumes: ["data:/data", "/bin/busybox:/busybox:ro"]
    secrets: [password]
    configs: [settings]
    deploy:
      placement: {constraints: [node.hostname==w1]}
      restart_policy: {delay: 100ms}
volumes:
  data:
secrets:
  password: {file: password}
configs:
  settings: {content: config}
