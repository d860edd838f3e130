# A plain Compose file, with no key that is specific to Shoal or Swarm. See README.md.
services:
  nginx:
    image: example:1
    restart: unless-stopped
    ports: ["8000:8080"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - html:/var/www/html:ro
      - ./wp-content:/var/www/html/wp-content:ro
    depends_on: [wordpress]
  wordpress:
    image: example-wordpress-fpm:1
    restart: unless-stopped
    init: true
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: example
      WORDPRESS_CONFIG_EXTRA: |
        define('WP_DEFAULT_THEME', 'plain');
        define('WP_HTTP_BLOCK_EXTERNAL', true);
        define('DISABLE_WP_CRON', true);
    volumes:
      - html:/var/www/html
      - ./wp-content:/var/www/html/wp-content
    depends_on: [db]
  db:
    image: example-wordpress-db:1
    restart: unless-stopped
    init: true
    command: mariadbd --max-connections=50
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: example
    # The data is in the image's VOLUME.
    volumes: ["./initdb:/docker-entrypoint-initdb.d:ro"]
    healthcheck:
      test: [CMD, mariadb, -h127.0.0.1, -uwordpress, -pexample, -e, DO 1]
      interval: 5s
      retries: 3

volumes:
  html:
