# MariaDB. Its first start creates MARIADB_DATABASE for MARIADB_USER with MARIADB_PASSWORD.
packages mariadb-server-core mariadb-client-core sed grep
unpack mariadb-server mariadb-client
account mysql 999
rm usr/bin/{aria_,myisam}*
install -d -o 999 -g 999 var/lib/mysql run/mysqld
printf '%s\n' '[mariadbd]' datadir=/var/lib/mysql skip-name-resolve >etc/mysql/my.cnf
entrypoint <<'SCRIPT'
if [ "$1" = mariadbd ] && [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db --skip-test-db --force
  mariadbd --bootstrap <<SQL
FLUSH PRIVILEGES;
CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO '$MARIADB_USER' IDENTIFIED BY '$MARIADB_PASSWORD';
SQL
fi
SCRIPT
instructions 'VOLUME /var/lib/mysql' 'USER mysql' 'EXPOSE 3306' 'CMD ["mariadbd"]'
