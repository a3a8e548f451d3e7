# Traefik with certificates from Let's Encrypt, for every stack on the network "proxy". See docs/https.md.
name: proxy

services:
  traefik:
    image: traefik:v3
    restart: always
    command:
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.network=proxy
      - --providers.swarm.refreshSeconds=1 # a new version gets requests sooner, and the old one stops sooner
      - --providers.providersThrottleDuration=100ms
      - --providers.file.filename=/retry.yaml
      - --serversTransport.forwardingTimeouts.dialTimeout=1500ms # gives up on a lost task, but not after one lost packet
      - --serversTransport.forwardingTimeouts.idleConnTimeout=1s # each open connection to it costs a request
      - --entrypoints.http.address=:80
      - --entrypoints.http.http.redirections.entrypoint.to=https
      - --entrypoints.https.address=:443
      - --entrypoints.https.asDefault=true
      - --entrypoints.https.transport.respondingTimeouts.readTimeout=30m # the longest upload
      - --entrypoints.https.http.tls.certresolver=acme
      - --certificatesresolvers.acme.acme.caserver=${ACME_SERVER:-https://acme-v02.api.letsencrypt.org/directory}
      - --certificatesresolvers.acme.acme.httpchallenge.entrypoint=http
      - --certificatesresolvers.acme.acme.keytype=EC256
      - --certificatesresolvers.acme.acme.storage=/certificates/acme.json
    # Host ports keep the addresses of clients, which the routing mesh would replace.
    ports:
      - {target: 80, published: 80, mode: host}
      - {target: 443, published: 443, mode: host}
    networks: [proxy]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - certificates:/certificates
    configs: [{source: retry, target: /retry.yaml}]
    deploy:
      labels:
        skep.docker-api: read # the socket can change nothing
        skep.local-data: hold # Traefik stays on the machine with its certificates

networks:
  proxy:
    name: proxy

configs:
  # Traefik tries another replica only if it has sent nothing of the request. The interval varies at random, so that
  # steady traffic cannot lead every attempt to the same replica. Skep turns this on for each site from x-skep.
  # Do not add it to the entry point: around a site's own middlewares, it can repeat a POST or send it without its body.
  # With skep-waiting, visitors of such a site wait while its only replica is replaced.
  retry:
    content: |
      http:
        middlewares: {next-replica: {retry: {attempts: 15, initialInterval: 20ms}}}
        serversTransports: {skep-waiting: {maxIdleConnsPerHost: -1, forwardingTimeouts: {dialTimeout: 300ms}}}

volumes:
  certificates:
