# Keys and values that the docker CLI 20.10 rejects.
services:
  job:
    image: localhost:1/job
    command: first
    oom_score_adj: 500
    extra_hosts: ["a=10.0.0.1", "b=[fd00::1]"]
    healthcheck: {test: [CMD, check], start_period: 1m, start_interval: 2s}
    networks:
      default:
        driver_opts: {com.docker.network.endpoint.sysctls: net.ipv4.conf.IFNAME.log_martians=1}
    volumes:
      - {type: volume, source: data, target: /data, volume: {subpath: job}}
      - {type: cluster, source: shared, target: /shared}
      - {type: cluster, source: "group:fast", target: /fast}
    deploy: {mode: replicated-job, replicas: 2}

  everywhere:
    image: localhost:1/job
    deploy: {mode: global-job}

  scaled:
    image: localhost:1/job
    deploy: {replicas: 3}

volumes:
  data:
  shared:
    x-cluster-spec: {group: fast}
