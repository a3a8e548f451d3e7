package unixsocket

import (
	"net"
	"os"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
)

// PeerOf returns the process that opened conn. The zero Peer means that conn is not a unix socket.
func PeerOf(conn net.Conn) Peer {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return Peer{}
	}
	var cred *unix.Ucred
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if found, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				cred = found
			}
		})
	}
	if cred == nil {
		return Peer{User: "unknown"}
	}
	uid := strconv.FormatUint(uint64(cred.Uid), 10)
	peer := Peer{User: "uid " + uid, PID: int(cred.Pid), Privileged: cred.Uid == 0 || int(cred.Uid) == os.Geteuid()}
	if account, err := user.LookupId(uid); err == nil {
		peer.User = account.Username
	}
	return peer
}

// Peer is the process at the other end of a unix socket.
type Peer struct {
	// User is the name of its Unix user, or "uid 1000" for a user without a name.
	User string
	// PID is 0 for a process outside this PID namespace.
	PID int
	// Privileged is set for root, and for the user of this process.
	Privileged bool
}
