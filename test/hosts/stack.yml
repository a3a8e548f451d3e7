version: "3.8"
services:
  web:
    image: localhost:1/busybox
    hostname: "{{.Node.Hostname}}"
    command: sh -c 'hostname >/tmp/index.html; exec httpd -f -h /tmp'
    init: true
    ports: ["8080:80"]
    deploy: {mode: global}
  watcher:
    image: localhost:1/busybox
    # It exits with 0 when its host shuts down, and must start again.
    command: sh -c 'trap "exit 0" TERM; sleep 999999 & wait'
    volumes: ["/var/run/docker.sock:/docker.sock"]
    deploy:
      placement: {constraints: [node.role==manager]}
      restart_policy: {condition: on-failure}
