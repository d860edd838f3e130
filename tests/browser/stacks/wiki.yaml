services:
  app:
    image: shoal.internal/wiki/app:5.2
    command: [httpd, -f, -p, "8080", -h, /www]
    stop_signal: SIGKILL
    x-routes: ["wiki.test:8080"]
    volumes: ["pages:/pages"]
    secrets: [key]
    deploy:
      placement: {constraints: [node.hostname==m2]}

volumes:
  pages:
secrets:
  key: {file: password.txt}
