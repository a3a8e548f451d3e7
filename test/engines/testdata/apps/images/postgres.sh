# PostgreSQL. Its first start creates POSTGRES_DB for POSTGRES_USER with POSTGRES_PASSWORD.
# Init scripts then run on a temporary server, which listens only on its socket.
packages postgresql bash sed
account postgres 999
ln -sr usr/lib/postgresql/*/bin/* usr/local/bin
install -d -o 999 -g 999 -m 700 var/lib/postgresql/data var/run/postgresql
entrypoint <<'SCRIPT'
if [ "$1" = postgres ] && [ ! -e "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb --no-sync --encoding UTF8 --auth trust --username "$POSTGRES_USER" --pwfile /tmp/password
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  printf '%s\n' "listen_addresses = '*'" 'jit = off' >>"$PGDATA/postgresql.conf"
  echo "CREATE DATABASE $POSTGRES_DB" | postgres --single postgres
  if [ -d /docker-entrypoint-initdb.d ]; then
    pg_ctl --options "-c listen_addresses=''" --wait start
    cat /docker-entrypoint-initdb.d/*.sql | psql --username "$POSTGRES_USER" "$POSTGRES_DB"
    pg_ctl --mode fast --wait stop
  fi
fi
SCRIPT
instructions 'ENV PGDATA=/var/lib/postgresql/data' 'VOLUME /var/lib/postgresql/data' 'USER postgres' 'EXPOSE 5432' \
  'STOPSIGNAL SIGINT' 'CMD ["postgres"]'
