version: "3.8"
services:
  web:
    image: localhost:1/peer:1
    networks: [back]
    environment: [B=2, A=1]
    secrets: [password]
    deploy: {mode: global, endpoint_mode: dnsrr}
  admin:
    image: localhost:1/peer:1
    networks: [back]
    volumes: ["data:/data"]
    ports: [{target: 8080, published: 8081, mode: host}]
    deploy:
      endpoint_mode: dnsrr
      placement: {constraints: [node.role==manager, node.labels.disk==ssd]}
      resources: {reservations: {memory: 8M}}
      restart_policy: {condition: on-failure}
  proxy:
    image: localhost:1/peer:1
    networks: [back]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    deploy:
      mode: global
      endpoint_mode: dnsrr
      placement: {constraints: [node.role==manager]}
  # Has a virtual IP and an ingress port, but no task, which would need IPVS.
  idle:
    image: localhost:1/peer:1
    networks: [back]
    ports: ["8080"]
    deploy: {replicas: 0}
networks:
  back: {attachable: true}
volumes:
  data:
secrets:
  password: {external: true}
