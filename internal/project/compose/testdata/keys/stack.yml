# With recent.yml, this file uses every key that docker stack deploy accepts.
version: "3.9"

x-timing: &timing
  delay: 2s
  monitor: 1m30s
  max_failure_ratio: 0.3

services:
  web:
    image: localhost:1/web:${TAG:-1}
    entrypoint: /bin/sh -c
    command: serve --title "a b" --price '$$5' a\ b x;y|z
    working_dir: /srv
    user: "1000:1000"
    hostname: "web-{{.Task.Slot}}"
    init: true
    tty: true
    stdin_open: true
    read_only: true
    isolation: default
    stop_signal: SIGINT
    stop_grace_period: 45s
    cap_add: [net_admin, CAP_CHOWN]
    cap_drop: [SYS_ADMIN, mknod]
    dns: [10.0.0.2, "fd00::2"]
    dns_search: example.test
    extra_hosts: ["zeta:10.0.0.9", "alpha:fd00::1"]
    sysctls:
      net.core.somaxconn: 1024
    ulimits:
      nproc: 512
      nofile: {soft: 1024, hard: 4096}
    env_file: [first.env, second.env]
    environment:
      A: own
      A_B: sorts after A=
      A0: sorts before A=
      NUMBER: 1.10
      OCTAL: 010
      DATE: "2020-01-02"
      EMPTY: ""
      FROM_SHELL:
      EMPTY_BUT_IN_SHELL: ""
      NOWHERE:
      QUIRK: $FROM_SHELL-suffix
    labels: [tier=front, bare]
    logging:
      driver: json-file
      options: {max-size: 1m, max-file: 3}
    healthcheck:
      test: wget -q localhost || exit 1
      interval: 15s
      timeout: 3s
      retries: 4
      start_period: 20s
    depends_on: [ignored] # has no tasks to wait for
    networks:
      front:
        aliases: [www, site]
      back:
        ipv4_address: 10.77.0.5
        ipv6_address: fd00::5
      shared:
    ports:
      - 8443:443
      - 5353:53/udp
      - 5353:53/tcp
      - 127.0.0.1:8098-8101:98-101
      - 8200-8201:200
      - 9001
      - 9000
      - 999-1000
      - {target: 80, published: 8080, protocol: tcp, mode: host}
      - {target: 81}
    volumes:
      - data:/data:nocopy
      - ./site:/site:ro,rshared
      - ~/cache:/cache
      - /anonymous
      - outside:/outside
      - {type: volume, source: nfs, target: /nfs, read_only: true, volume: {nocopy: true}}
      - {type: bind, source: ../logs, target: /logs, consistency: cached, bind: {propagation: rslave}}
      - {type: tmpfs, target: /tmp, tmpfs: {size: 65536}}
    secrets:
      - password
      - {source: named, target: key.pem, uid: "10", gid: "20", mode: 0440}
      - outside
      - vault
    configs:
      - {source: site, target: /etc/site.conf, uid: "10", gid: "20", mode: "${MODE:-0400}"}
      - outside
      - named
    deploy:
      mode: replicated
      replicas: ${REPLICAS:-2}
      endpoint_mode: vip
      labels:
        traefik.http.routers.web.rule: Host(`example.test`)
      placement:
        constraints: [node.role == manager, node.labels.zone != b]
        preferences: [{spread: node.labels.zone}, {spread: node.labels.rack}]
        max_replicas_per_node: 3
      resources:
        limits: {cpus: "0.35", memory: 1.5G, pids: 100}
        reservations:
          cpus: "0.001"
          memory: 20M
          generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]
      restart_policy: {condition: on-failure, delay: 3s, max_attempts: 5, window: 2m}
      update_config: {<<: *timing, parallelism: 2, failure_action: rollback, order: start-first}
      rollback_config: {<<: *timing, parallelism: 0, failure_action: continue, order: stop-first}

  db:
    image: localhost:1/db
    restart: on-failure:3
    command: [--port, "5432"]
    environment: [B=2, A=1=1, FROM_SHELL]
    extra_hosts: {b: 10.0.0.2, a: 10.0.0.1}
    healthcheck: {disable: true}
    credential_spec: {config: site}
    deploy: {mode: global, endpoint_mode: dnsrr, update_config: {}}

  merged:
    image: localhost:1/merged:1
    tty: true
    dns: 10.0.0.1
    cap_add: [CHOWN]
    env_file: first.env
    environment: {A: base, B: base}
    labels: {a: base}
    healthcheck: {test: [CMD, check], retries: 2}
    logging: {driver: syslog, options: {tag: base}}
    ulimits: {nofile: {soft: 1, hard: 2}}
    networks: {front: {aliases: [base]}}
    ports: ["7001:1", "7000:1"]
    volumes: ["data:/a"]
    secrets: [password]
    credential_spec: {file: spec.json}
    deploy:
      replicas: 3
      placement: {constraints: [node.role == manager]}
      resources: {limits: {cpus: "1", memory: 64M}}

  on-host:
    image: localhost:1/agent@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    restart: unless-stopped
    networks: [host]
    credential_spec: {registry: spec}

  ignored:
    image: localhost:1/ignored
    restart: "no"
    build: .
    cgroup_parent: parent
    cgroupns_mode: host
    container_name: name
    devices: [/dev/null]
    domainname: example.test
    expose: [80]
    external_links: [other]
    ipc: host
    links: [db]
    mac_address: 02:42:ac:11:65:43
    network_mode: host
    pid: host
    privileged: true
    security_opt: [no-new-privileges]
    shm_size: 64M
    tmpfs: /run
    userns_mode: host
    deploy: {replicas: 0}

networks:
  front:
  back:
    name: back-end
    driver: overlay
    driver_opts: {com.docker.network.driver.mtu: 1400}
    internal: true
    attachable: true
    labels: {tier: back}
    ipam: {driver: default, config: [{subnet: 10.77.0.0/24}]}
  shared: {external: {name: outside}}
  host: {external: true}
  unused:

volumes:
  data:
  nfs:
    name: nfs-share
    driver: local
    driver_opts: {type: nfs, device: ":/export"}
    labels: {backup: daily}
  outside: {external: {name: outside-volume}}

secrets:
  password: {file: password.txt}
  named: {name: tls-key, file: ./password.txt, labels: {a: b}, template_driver: golang}
  vault: {driver: vault, driver_opts: {path: a/b}}
  outside: {external: {name: outside}}
  unused: {file: password.txt}

configs:
  site: {file: site.conf}
  named: {name: named-config, file: site.conf, labels: {a: b}, template_driver: golang}
  outside: {external: {name: outside}}
