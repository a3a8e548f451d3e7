# Usage: on-HOST unshare --mount sh boot.sh HOST SOCKET
# Gives a host, whose engine has that socket, folders of its own, until it is interrupted. Its disk at $WORK/srv is $WORK/diskN.
set -e
mkdir -p host/$1/lib host/$1/default disk$1 srv
engine=$(cat "$(dirname $2)/host.pid")
nsenter --target $engine --mount --pid=/proc/$engine/ns/pid_for_children mount --bind $WORK/disk$1 $WORK/srv
mount --bind disk$1 srv
mount --bind host/$1/lib /var/lib
mount --bind host/$1/default /etc/default
mount -t tmpfs none /run
mkdir -p /run/systemd/system
ln -s $2 /run/docker.sock
echo $$ >host/engine$1.pid
echo booted >/run/booted
trap 'systemctl stop swarmd; exit' INT TERM
while sleep 1; do :; done
