name: shop
services:
  web:
    image: localhost:1/peer:1
    restart: always
    hostname: ${VERSION:-one}
    command: site ${SITE:-}
    volumes: ["uploads:/data"]
    x-skep: {site: $ADDRESS1, port: 8080}
volumes:
  uploads:
