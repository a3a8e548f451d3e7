# No label at all, and no other network.
services:
  app:
    image: localhost:1/peer:1
    container_name: my-blog
    restart: always
    expose: [8080]
    volumes: ["data:/data"]
volumes:
  data:
networks:
  default: {name: proxy, external: true}
