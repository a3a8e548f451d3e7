# The docker CLI 20.10 appends commands and volumes, and ignores an override of 0.
services:
  job:
    command: second
    volumes: ["./site:/data", "data:/a"]
  scaled:
    deploy: {replicas: 0}
