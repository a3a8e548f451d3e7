version: "3.9"

services:
  merged:
    image: localhost:1/merged:2
    command: second
    tty: false
    dns: 10.0.0.2
    cap_add: [KILL]
    env_file: second.env
    environment: {B: override}
    labels: {b: override}
    healthcheck: {interval: 5s}
    logging: {options: {syslog-format: rfc5424}}
    ulimits: {nofile: 9}
    networks: {front: {aliases: [override]}, back: }
    ports: ["7001:2", "7002:2"]
    volumes: ["./site:/b"]
    secrets: [{source: password, target: other}, named]
    deploy:
      replicas: 4
      placement: {constraints: [node.platform.os == linux]}
      resources: {limits: {memory: 128M}}

  added:
    image: localhost:1/added

networks:
  front: {attachable: true}

volumes:
  data: {labels: {from: override}}
