package manager

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"skep/test/interop/built"
)

// A Docker manager of the same swarm serves its port with these credentials.
func TestUserCertificateIsRefused(t *testing.T) {
	t.Parallel()
	m := start(t)
	node := m.member(t, m.cluster(t).RootCA.JoinTokens.Worker).security
	create := exec.CommandContext(m.ctx, built.Command(t, "swarmctl"), "-s", filepath.Join(m.dir, "sock"),
		"user", "create", "swarm-manager", "--role", "admin", "--out", m.dir)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	user := must(tls.LoadX509KeyPair(filepath.Join(m.dir, "cert.pem"), filepath.Join(m.dir, "key.pem")))(t)

	listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer listener.Close()
	present := func(cert *tls.Certificate) error {
		client := tls.Client(must(net.Dial("tcp", listener.Addr().String()))(t), &tls.Config{
			RootCAs: node.RootCA().Pool, ServerName: "swarm-worker",
			// By default a client withholds a certificate whose issuer the server does not list.
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
		})
		defer client.Close()
		go client.HandshakeContext(m.ctx)
		server := must(listener.Accept())(t)
		defer server.Close()
		_, _, err := node.ServerTLSCreds.ServerHandshake(server)
		return err
	}
	if err := present(&node.ClientTLSCreds.Config().Certificates[0]); err != nil {
		t.Errorf("a node's certificate is refused: %v", err)
	}
	if err := present(&user); !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("got %v for a user's certificate, want an unknown authority", err)
	}
}
