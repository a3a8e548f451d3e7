# A host with a removable disk, for scripts with one engine. The folder "platter" is the disk, and its mount point is
# media/disk. swarmd runs inside the host, so that it sees the engine's mounts and ends with a power cut.
set -e
pid=$(cat "$(dirname "$SOCKET1")/host.pid")
inside() { nsenter --target "$pid" --net --uts --mount --pid="/proc/$pid/ns/pid_for_children" env --chdir "$WORK" "$@"; }
case $1 in
mount) inside mount --bind "$WORK/platter" "$WORK/media/disk" ;;
start)
	exec </dev/null >>swarmd.log 2>&1
	inside sh -c 'echo $$ >swarmd.pid; exec "$0" -d state --listen-control-api .skep/swarmd.sock --engine "$SOCKET1"' "$2" &
	;;
stop) inside sh -c 'kill $0; while kill -0 $0 2>/dev/null; do sleep 0.1; done' "$(cat swarmd.pid)" ;;
esac
