package shippednode

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"sync"
)

// tlsHandshake is the first byte of a TLS connection. No HTTP request begins with it.
const tlsHandshake = 0x16

// WithTLS returns a listener that accepts both TLS with the certificate and plain connections. An engine chooses
// by its version, its image store and its insecure-registries.
func WithTLS(l net.Listener, c *Certificate) net.Listener {
	return dualListener{Listener: l, config: &tls.Config{Certificates: []tls.Certificate{c.pair}}}
}

type dualListener struct {
	net.Listener
	config *tls.Config
}

// Accept does not wait for the first byte, so that a silent client holds up no other.
func (l dualListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &dualConn{Conn: raw, stream: sync.OnceValue(func() io.ReadWriter { return l.detect(raw) })}, nil
}

// detect returns the stream that carries the requests of a connection.
func (l dualListener) detect(raw net.Conn) io.ReadWriter {
	conn := &peekedConn{Conn: raw, buffer: bufio.NewReader(raw)}
	first, err := conn.buffer.Peek(1)
	if err != nil || first[0] != tlsHandshake { // the next read repeats the error
		return conn
	}
	return tls.Server(conn, l.config)
}

// dualConn detects the protocol at its first use, and thus within the server's deadline for a request's header.
type dualConn struct {
	net.Conn
	stream func() io.ReadWriter
}

func (c *dualConn) Read(p []byte) (int, error)  { return c.stream().Read(p) }
func (c *dualConn) Write(p []byte) (int, error) { return c.stream().Write(p) }

// peekedConn reads through the buffer that holds the first byte.
type peekedConn struct {
	net.Conn
	buffer *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.buffer.Read(p) }
