# WordPress under PHP-FPM. Its first start copies WordPress into a volume. WORDPRESS_DB_* name the database.
packages php-fpm php-mysql
unpack wordpress
ln -sr usr/sbin/php-fpm* usr/local/bin/php-fpm
ln -sr usr/bin/php[0-9]* usr/local/bin/php
printf '%s\n' zend_extension=opcache extension={mysqlnd,mysqli,ctype} display_errors=off log_errors=on |
  tee "$(echo etc/php/*/cli)/php.ini" >"$(echo etc/php/*/fpm)/php.ini"
cat >"$(echo etc/php/*/fpm)/php-fpm.conf" <<'CONFIG'
error_log = /proc/self/fd/2
daemonize = no
[www]
user = www-data
listen = 9000
pm = static
pm.max_children = 4
clear_env = no
CONFIG
find usr/share/wordpress -type l -delete
cat >usr/share/wordpress/wp-config.php <<'CONFIG'
<?php
foreach (['DB_HOST', 'DB_NAME', 'DB_USER', 'DB_PASSWORD'] as $name) {
    define($name, getenv("WORDPRESS_$name"));
}
$table_prefix = 'wp_';
$_SERVER['HTTPS'] = 'on';
// The tests have no internet.
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
require_once ABSPATH . 'wp-settings.php';
CONFIG
chown -R 33:33 usr/share/wordpress
install -d -o 33 -g 33 var/www/html
entrypoint <<'SCRIPT'
if [ "$1" = php-fpm ] && [ ! -e wp-config.php ]; then cp -a /usr/share/wordpress/. .; fi
SCRIPT
instructions 'VOLUME /var/www/html' 'WORKDIR /var/www/html' 'EXPOSE 9000' 'STOPSIGNAL SIGQUIT' 'CMD ["php-fpm"]'
