# A site behind the proxy in ../proxy. It answers with the request that it received.
name: site

services:
  web:
    image: traefik/whoami
    restart: always
    x-skep: {site: "${DOMAIN:?set it to the name of the site}", port: 80}
