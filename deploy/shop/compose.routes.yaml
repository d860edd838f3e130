# Serves the shop at a host name, and updates web without losing a request:
#
#   shoal stack deploy -c compose.yaml -c compose.routes.yaml shop
services:
  nginx:
    x-routes: ["${SHOP_HOST:-shop.localhost}/media:8080,tls=${SHOP_TLS:-auto}"]
  web:
    x-routes: ["${SHOP_HOST:-shop.localhost}:8000,tls=${SHOP_TLS:-auto}"]
    deploy:
      update_config: {order: start-first, failure_action: rollback}

volumes:
  uploads:
    # Lets the old and the new task of web write to the volume at the same time.
    labels: {shoal.shared: "true"}
