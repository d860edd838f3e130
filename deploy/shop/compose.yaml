# A plain Compose file, with no key that is specific to Shoal or Swarm. See docs/reference/migration.md.
x-app: &app
  build: .
  init: true
  env_file: shop.env
  secrets: [db_password]

x-checks: &checks
  interval: 10s
  start_period: 2m
  start_interval: 1s

services:
  nginx:
    image: example:1
    restart: unless-stopped
    ports: ["8000:8080"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - uploads:/uploads:ro
    depends_on: [web]
  web:
    <<: *app
    restart: unless-stopped
    mem_limit: 256m
    volumes: ["uploads:/uploads"]
    healthcheck:
      <<: *checks
      test: [CMD, wget, -qO, /dev/null, "http://web:8000/healthz"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      redis: {condition: service_started}
  worker:
    <<: *app
    restart: unless-stopped
    command: python3 shop.py worker
    volumes: ["uploads:/uploads"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      redis: {condition: service_started}
  migrate:
    <<: *app
    command: python3 shop.py migrate
    depends_on:
      db: {condition: service_healthy}
  db:
    image: example-postgres:1
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ["pgdata:/data"]
    healthcheck:
      <<: *checks
      test: [CMD, pg_isready]
  redis:
    image: example-redis:1
    restart: unless-stopped
    # Docker creates a missing source with root as its owner.
    user: root
    volumes: ["./data/redis:/data"]

volumes:
  uploads:
  pgdata:

secrets:
  db_password: {file: db_password.txt}
