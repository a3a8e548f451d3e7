version: "3.8"
services:
  web:
    image: localhost:1/peer:1
    environment: {MODE: test}
    volumes: ["data:/data"]
    secrets: [outside]
    configs: [page]
    deploy: {replicas: 2, endpoint_mode: dnsrr}
volumes:
  data:
secrets:
  outside: {external: true}
configs:
  page: {file: running.yml}
