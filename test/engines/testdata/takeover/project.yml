# A Compose project with data, which gets a placeholder under Skep.
name: notes
services:
  db:
    image: localhost:1/peer:1
    volumes: ["data:/data"]
    deploy: {endpoint_mode: dnsrr}
volumes:
  data:
