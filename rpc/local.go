package rpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"

	"skep/internal/access/rights"
)

const (
	// tlsHandshake is the first byte of a TLS connection; plain HTTP/2 begins with 'P'.
	tlsHandshake = 0x16
	// localBuffer is the read buffer size of a control socket connection.
	localBuffer = 16 << 10
)

// localPeer marks control socket connections. File permissions are their only access
// control.
type localPeer struct {
	credentials.CommonAuthInfo
	user *rights.Caller // see unixUser
}

// AuthType is "local".
func (localPeer) AuthType() string { return "local" }

// LocalCredentials returns credentials for the control socket. They accept plain HTTP/2 and
// also TLS, which SwarmKit's swarmctl uses. secure is the node's
// ca.Identity.ServerCredentials. If it is nil, TLS is rejected.
func LocalCredentials(secure credentials.TransportCredentials) credentials.TransportCredentials {
	return &localCredentials{secure: secure}
}

type localCredentials struct {
	secure credentials.TransportCredentials
}

// ServerHandshake detects TLS from the first byte. The gRPC server sets the read deadline.
func (c *localCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := &peekedConn{Conn: raw, r: bufio.NewReaderSize(raw, localBuffer)}
	first, err := conn.r.Peek(1)
	if err != nil {
		return nil, nil, fmt.Errorf("accept a local connection: %w", err)
	}
	local := localPeer{credentials.CommonAuthInfo{SecurityLevel: credentials.NoSecurity}, unixUser(raw)}
	if first[0] != tlsHandshake {
		return conn, local, nil
	}
	if c.secure == nil {
		return nil, nil, errors.New("accept a local connection: cannot use TLS: this node has no certificate yet")
	}
	secured, _, err := c.secure.ServerHandshake(conn)
	return secured, local, err
}

func (c *localCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these credentials are for servers")
}

func (c *localCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "local"}
}

func (c *localCredentials) Clone() credentials.TransportCredentials { return c }

func (c *localCredentials) OverrideServerName(string) error {
	return errors.New("the server name of a socket is fixed")
}

// peekedConn reads through the buffer that holds the peeked byte.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }
