# Traefik behind a tunnel of Cloudflare, for every stack on the network "proxy". See docs/home-server.md.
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
      - --entrypoints.https.address=:443
      - --entrypoints.https.asDefault=true
      - --entrypoints.tunnel.address=:8081 # never a default one: Skep adds the sites from x-skep that have no "allow"
      - --entrypoints.tunnel.http.middlewares=skep-tunnel@file # Skep knows a tunnel by this line
      - --entrypoints.tunnel.forwardedHeaders.trustedIPs=10.255.254.0/24 # the subnet of the network "tunnel"
      - --entrypoints.tunnel.transport.respondingTimeouts.readTimeout=30m
      - --entrypoints.https.http.tls=true
    networks: [proxy, tunnel]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
    configs: [{source: retry, target: /retry.yaml}]
    deploy:
      labels:
        skep.docker-api: read # the socket can change nothing

  cloudflared:
    image: cloudflare/cloudflared:latest
    restart: always
    command: tunnel --no-autoupdate --metrics 127.0.0.1:2000 run --token-file /run/secrets/tunnel-token
    depends_on: [traefik]
    networks: [tunnel] # it reaches the sites only through Traefik
    secrets: [tunnel-token]
    healthcheck: # it passes while the tunnel is connected
      test: [CMD, cloudflared, tunnel, --metrics, "127.0.0.1:2000", ready]
      interval: 10s
      start_period: 30s

networks:
  proxy:
    name: proxy
  tunnel:
    ipam: {config: [{subnet: 10.255.254.0/24}]}

secrets:
  tunnel-token: {file: tunnel-token}

configs:
  # Traefik tries another replica only if it has sent nothing of the request. The interval varies at random, so that
  # steady traffic cannot lead every attempt to the same replica. Skep turns this on for each site from x-skep.
  # Do not add it to the entry point: around a site's own middlewares, it can repeat a POST or send it without its body.
  # With skep-waiting, visitors of such a site wait while its only replica is replaced.
  retry:
    content: |
      http:
        routers:
          tunnel-to-https:
            entryPoints: [tunnel]
            rule: Header(`X-Forwarded-Proto`, `http`) && HeaderRegexp(`X-Forwarded-For`, `.`)
            priority: 2000000000
            middlewares: [tunnel-to-https]
            service: noop@internal
        middlewares:
          next-replica: {retry: {attempts: 15, initialInterval: 20ms}}
          tunnel-to-https: {redirectRegex: {regex: "^http:", replacement: "https:", permanent: true}}
          # Traefik keeps the headers of a trusted tunnel, which passes on what a visitor has sent. An empty value removes one.
          # Some servers read an underscore as a hyphen.
          skep-tunnel:
            headers:
              customRequestHeaders: {
                X-Forwarded-Proto: https,
                X_Forwarded-For: "", X-Forwarded_For: "", X_Forwarded_For: "",
                X_Forwarded-Proto: "", X-Forwarded_Proto: "", X_Forwarded_Proto: "",
                X-Real-Ip: "", X_Real-Ip: "", X-Real_Ip: "", X_Real_Ip: "",
                X-Forwarded-Host: "", X_Forwarded-Host: "", X-Forwarded_Host: "", X_Forwarded_Host: "",
                X-Forwarded-Port: "", X_Forwarded-Port: "", X-Forwarded_Port: "", X_Forwarded_Port: "",
                X-Forwarded-Prefix: "", X_Forwarded-Prefix: "", X-Forwarded_Prefix: "", X_Forwarded_Prefix: "",
                X-Forwarded-Uri: "", X_Forwarded-Uri: "", X-Forwarded_Uri: "", X_Forwarded_Uri: "",
                X-Forwarded-Method: "", X_Forwarded-Method: "", X-Forwarded_Method: "", X_Forwarded_Method: "",
                X-Forwarded-Server: "", X_Forwarded-Server: "", X-Forwarded_Server: "", X_Forwarded_Server: "",
                X-Forwarded-Scheme: "", X_Forwarded-Scheme: "", X-Forwarded_Scheme: "", X_Forwarded_Scheme: "",
                X-Forwarded-Protocol: "", X_Forwarded-Protocol: "", X-Forwarded_Protocol: "", X_Forwarded_Protocol: "",
                X-Forwarded-Ssl: "", X_Forwarded-Ssl: "", X-Forwarded_Ssl: "", X_Forwarded_Ssl: "",
                X-Scheme: "", X_Scheme: "",
                X-Forwarded-User: "", X_Forwarded-User: "", X-Forwarded_User: "", X_Forwarded_User: "",
                X-Forwarded-Email: "", X_Forwarded-Email: "", X-Forwarded_Email: "", X_Forwarded_Email: "",
                X-Forwarded-Groups: "", X_Forwarded-Groups: "", X-Forwarded_Groups: "", X_Forwarded_Groups: "",
                X-Forwarded-Preferred-Username: "", X_Forwarded-Preferred-Username: "", X-Forwarded_Preferred-Username: "",
                X_Forwarded_Preferred-Username: "", X-Forwarded-Preferred_Username: "", X_Forwarded-Preferred_Username: "",
                X-Forwarded_Preferred_Username: "", X_Forwarded_Preferred_Username: "",
                X-Forwarded-Client-Cert: "", X_Forwarded-Client-Cert: "", X-Forwarded_Client-Cert: "", X_Forwarded_Client-Cert: "",
                X-Forwarded-Client_Cert: "", X_Forwarded-Client_Cert: "", X-Forwarded_Client_Cert: "", X_Forwarded_Client_Cert: "",
                X-Forwarded-Tls-Client-Cert: "", X_Forwarded-Tls-Client-Cert: "", X-Forwarded_Tls-Client-Cert: "",
                X_Forwarded_Tls-Client-Cert: "", X-Forwarded-Tls_Client-Cert: "", X_Forwarded-Tls_Client-Cert: "",
                X-Forwarded_Tls_Client-Cert: "", X_Forwarded_Tls_Client-Cert: "", X-Forwarded-Tls-Client_Cert: "",
                X_Forwarded-Tls-Client_Cert: "", X-Forwarded_Tls-Client_Cert: "", X_Forwarded_Tls-Client_Cert: "",
                X-Forwarded-Tls_Client_Cert: "", X_Forwarded-Tls_Client_Cert: "", X-Forwarded_Tls_Client_Cert: "",
                X_Forwarded_Tls_Client_Cert: "",
                X-Forwarded-Tls-Client-Cert-Info: "", X_Forwarded-Tls-Client-Cert-Info: "", X-Forwarded_Tls-Client-Cert-Info: "",
                X_Forwarded_Tls-Client-Cert-Info: "", X-Forwarded-Tls_Client-Cert-Info: "", X_Forwarded-Tls_Client-Cert-Info: "",
                X-Forwarded_Tls_Client-Cert-Info: "", X_Forwarded_Tls_Client-Cert-Info: "", X-Forwarded-Tls-Client_Cert-Info: "",
                X_Forwarded-Tls-Client_Cert-Info: "", X-Forwarded_Tls-Client_Cert-Info: "", X_Forwarded_Tls-Client_Cert-Info: "",
                X-Forwarded-Tls_Client_Cert-Info: "", X_Forwarded-Tls_Client_Cert-Info: "", X-Forwarded_Tls_Client_Cert-Info: "",
                X_Forwarded_Tls_Client_Cert-Info: "", X-Forwarded-Tls-Client-Cert_Info: "", X_Forwarded-Tls-Client-Cert_Info: "",
                X-Forwarded_Tls-Client-Cert_Info: "", X_Forwarded_Tls-Client-Cert_Info: "", X-Forwarded-Tls_Client-Cert_Info: "",
                X_Forwarded-Tls_Client-Cert_Info: "", X-Forwarded_Tls_Client-Cert_Info: "", X_Forwarded_Tls_Client-Cert_Info: "",
                X-Forwarded-Tls-Client_Cert_Info: "", X_Forwarded-Tls-Client_Cert_Info: "", X-Forwarded_Tls-Client_Cert_Info: "",
                X_Forwarded_Tls-Client_Cert_Info: "", X-Forwarded-Tls_Client_Cert_Info: "", X_Forwarded-Tls_Client_Cert_Info: "",
                X-Forwarded_Tls_Client_Cert_Info: "", X_Forwarded_Tls_Client_Cert_Info: "",
                Forwarded: ""}
        serversTransports: {skep-waiting: {maxIdleConnsPerHost: -1, forwardingTimeouts: {dialTimeout: 300ms}}}
