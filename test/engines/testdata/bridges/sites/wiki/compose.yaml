# An alias, and no data.
services:
  pages:
    image: localhost:1/peer:1
    restart: always
    networks:
      front: {aliases: [knowledge]}
    labels:
      - traefik.http.routers.wiki.rule=Host(`wiki.example`)
      - traefik.http.services.wiki.loadbalancer.server.port=8080
networks:
  front: {name: proxy, external: true}
