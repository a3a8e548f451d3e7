# Caddy, with its certificates in /data.
packages caddy
instructions 'EXPOSE 80 443' 'ENV XDG_DATA_HOME=/data' 'CMD ["caddy", "run", "--config", "/etc/caddy/Caddyfile"]'
