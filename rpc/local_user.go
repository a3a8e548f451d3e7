package rpc

import (
	"net"
	"os"

	"skep/internal/access/rights"
	"skep/rpc/unixsocket"
)

// unixUser returns the Unix user at the other end of a control socket connection. It returns nil for
// this process, which either acts as the node or names its own client in the metadata.
func unixUser(conn net.Conn) *rights.Caller {
	switch wrapper := conn.(type) {
	case *throttledConn:
		return unixUser(wrapper.Conn)
	case *trackedConn:
		return unixUser(wrapper.Conn)
	}
	peer := unixsocket.PeerOf(conn)
	if peer.User == "" || peer.PID == os.Getpid() {
		return nil
	}
	return rights.Admin(peer.User)
}

// attribute returns the user of a request that names the given one, or none. Another process may give
// up rights that way, but it cannot act under another name.
func (p localPeer) attribute(named *rights.Caller) *rights.Caller {
	switch {
	case p.user == nil:
		return named
	case named == nil:
		return p.user
	}
	return &rights.Caller{Name: p.user.Name, Rights: named.Rights, PlainLabels: named.PlainLabels}
}
