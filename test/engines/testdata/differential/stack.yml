version: "3.8"
services:
  app:
    image: localhost:1/peer:1
    environment: {MODE: test}
    networks:
      default: {aliases: [www]}
    volumes: ["data:/data", {type: tmpfs, target: /tmp, tmpfs: {size: 1000000}}]
    secrets: [key]
    configs: [page]
    healthcheck: {disable: true}
    deploy:
      replicas: 2
      endpoint_mode: dnsrr
      update_config: {parallelism: 2}
      restart_policy: {delay: 1s}
      placement:
        constraints: [node.role==manager]
volumes:
  data:
secrets:
  key: {file: content}
configs:
  page: {file: content}
