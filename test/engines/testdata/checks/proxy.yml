name: proxy
services:
  traefik:
    image: localhost:1/traefik:3
    restart: always
    command:
      - --global.checkNewVersion=false
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.network=proxy
      - --providers.swarm.refreshSeconds=1
      - --providers.providersThrottleDuration=100ms
      - --entrypoints.${ENTRYPOINT:-web}.address=:80
    ports: [{target: 80, published: 8000, mode: host}]
    networks: [proxy]
    volumes: [/var/run/docker.sock:/var/run/docker.sock]
    deploy:
      labels: {skep.docker-api: read}
networks:
  proxy: {name: proxy}
