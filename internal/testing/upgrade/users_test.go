//go:build upgrade

package upgrade

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/ca"
	"skep/internal/access/remote"
)

func TestDowngradedManagerRefusesUsers(t *testing.T) {
	fromEach(t, downgradeWithUsers, release1, release2)
}

func downgradeWithUsers(t *testing.T, release string) {
	c := emptyCluster(t, release)
	m := c.newNode("m1")
	c.cli, c.managers = c.current, []*node{m}
	c.start(m, c.current, "--autolock")
	c.unlockKey = c.swarmctl("cluster", "unlock-key", "-q")
	user := filepath.Join(c.dir, "user")
	c.swarmctl("user", "create", ca.ManagerOU, "--role", "admin", "--out", user)
	c.stop(m)
	c.start(m, c.released)

	config := must(remote.LoadCertificate(user))(t)
	config.ServerName = ca.ManagerOU
	root := must(os.ReadFile(filepath.Join(c.dir, m.name, "certificates", "swarm-root-ca.crt")))(t)
	config.RootCAs.AppendCertsFromPEM(root)
	// By default a client withholds a certificate whose issuer the server does not list.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &config.Certificates[0], nil
	}
	conn := must(tls.Dial("tcp", m.addr, config))(t)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(timeout))
	_, err := conn.Read(make([]byte, 1))
	if err == nil || !strings.Contains(err.Error(), "unknown certificate authority") {
		t.Errorf("got %v, want a refusal of the certificate", err)
	}

	c.stop(m)
	c.start(m, c.current)
	if log := c.swarmctl("audit"); !strings.Contains(log, "create user") || c.swarmctl("user", "ls", "-q") == "" {
		t.Errorf("the user or its entry did not survive the downgrade:\n%s", log)
	}
}
