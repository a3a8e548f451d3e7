# A site behind the proxy in ../proxy. It answers with the request that it received.
name: site

services:
  web:
    image: traefik/whoami
    restart: always
    networks: [proxy]
    labels:
      traefik.enable: "true"
      traefik.http.routers.site.rule: Host(`${DOMAIN:?set it to the name of the site}`)
      traefik.http.services.site.loadbalancer.server.port: "80"
      traefik.http.services.site.middlewares: next-replica@file

networks:
  proxy:
    external: true
