# web queues orders in db. worker takes them, and writes receipts to a volume that web serves.
services:
  db:
    # The image declares /data as a volume, so it is anonymous.
    image: example-redis:1
    environment:
      REVISION: ${DB_REVISION:-1}
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s
      retries: 60
    networks: [back]

  migrate:
    image: example-redis:1
    command: [redis-cli, -e, -h, db, incr, migrations]
    depends_on:
      db: {condition: service_healthy}
    networks: [back]

  web:
    build: web
    ports: ["8080:80"]
    volumes: ["receipts:/receipts:ro"]
    depends_on:
      migrate: {condition: service_completed_successfully}
    networks: [front, back]
    develop:
      watch:
        - {action: sync, path: web/site, target: /site}

  worker:
    image: example-redis:1
    user: root
    init: true
    restart: unless-stopped
    command:
      - sh
      - -ec
      - |
        echo ready
        while order=$$(redis-cli -e -h db brpoplpush orders done 0); do
          echo "shipped $$order" | busybox tee "/receipts/$$order"
        done
    volumes: ["receipts:/receipts"]
    # Replaces the image's volume, which scaling down would leave behind.
    tmpfs: [/data]
    depends_on:
      migrate: {condition: service_completed_successfully}
    networks: [back]

networks:
  front:
  back:
    internal: true

volumes:
  receipts:
