package rpc

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"skep/model"
	"skep/rpc/unixsocket"
)

// ListenLocal creates a unix socket with mode 0660 and, if needed, its directory with mode
// 0700. It replaces a stale socket, but fails if the socket is in use or path is another
// kind of file. Close removes the socket unless it has been replaced, and closes
// connections that have not finished the HTTP/2 handshake.
func ListenLocal(path string) (net.Listener, error) {
	l, err := unixsocket.Listen(path, 0o700, "--listen-control-api")
	if err != nil {
		return nil, err
	}
	return newTrackingListener(l), nil
}

// ListenRemote listens on the TCP address "host:port". Close also closes connections that
// have not finished the HTTP/2 handshake.
func ListenRemote(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, model.Errorf(model.Precondition, "address %s is in use by another process: stop it, or choose another address with --listen-remote-api", addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, model.Errorf(model.Precondition, "address %s does not belong to this machine: choose another with --listen-remote-api", addr)
	case err != nil:
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
	return newTrackingListener(l.(*net.TCPListener)), nil
}
