name: shop
services:
  web:
    image: localhost:1/peer:1
    restart: always
    hostname: ${VERSION:-one}
    command: ${WEB:-listen :8080}
    networks: [default, proxy]
    labels:
      traefik.enable: "true"
      traefik.http.routers.shop.entrypoints: web
      traefik.http.routers.shop.rule: Host(`$ADDRESS1`)
      traefik.http.services.shop.loadbalancer.server.port: "8080"
networks:
  proxy: {external: true}
