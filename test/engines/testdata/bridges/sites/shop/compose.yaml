# Two replicas, only a router's label, and a second network that becomes an overlay.
services:
  web:
    image: localhost:1/peer:1
    restart: always
    scale: 2
    environment: ["VERSION=${VERSION:-1}"]
    expose: [8080]
    networks: [default, proxy]
    labels: ["traefik.http.routers.shop.rule=Host(`shop.example`)"]
  db:
    image: localhost:1/peer:1
    restart: always
    volumes: ["data:/data"]
    labels: [traefik.enable=false]
    deploy: {endpoint_mode: dnsrr}
volumes:
  data:
networks:
  proxy: {external: true}
