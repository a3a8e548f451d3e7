# Deployed under Skep and again under Docker, which must find the task up to date.
version: "3.8"
services:
  app:
    image: localhost:1/peer:1
    secrets: [password]
    healthcheck: {test: [CMD, /peer, exit, "0"], interval: 2s}
    volumes: ["data:/data", "/tmp:/host:ro"]
    dns: [192.0.2.53]
    ulimits: {nofile: 1000}
    deploy:
      resources: {limits: {memory: 64M}}
      restart_policy: {condition: on-failure, max_attempts: 3}
      placement: {constraints: [node.hostname==nowhere]}
volumes:
  data:
secrets:
  password: {external: true}
