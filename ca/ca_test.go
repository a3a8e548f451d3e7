package ca

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"testing"
	"time"

	"skep/api"
)

// begin is the fixed time of the test clocks.
var begin = time.Date(2026, 3, 1, 12, 0, 20, 0, time.UTC)

func at(t time.Time) func() time.Time { return func() time.Time { return t } }

// swarm is a root with its signer.
type swarm struct {
	org    string
	root   *Root
	keyPEM []byte
	signer *Signer
}

func newSwarm(t testing.TB, org string) swarm {
	t.Helper()
	root, keyPEM, err := NewRoot(begin)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := NewSigner(root, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	return swarm{org: org, root: root, keyPEM: keyPEM, signer: signer}
}

// issue returns a certificate made at when.
func (s swarm) issue(t testing.TB, nodeID string, role api.NodeRole, when time.Time, lifetime time.Duration) *Certificate {
	t.Helper()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return s.sign(t, key, nodeID, role, when, lifetime)
}

// sign returns a certificate for a key.
func (s swarm) sign(t testing.TB, key Key, nodeID string, role api.NodeRole, when time.Time, lifetime time.Duration) *Certificate {
	t.Helper()
	request, err := key.Request()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := s.signer.Sign(request, Subject{NodeID: nodeID, Org: s.org, Role: role}, when, lifetime)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := NewCertificate(s.root, chain, key)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// future returns a user-supplied root that becomes valid a year after begin.
func futureRoot(t testing.TB) []byte {
	t.Helper()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: begin.AddDate(1, 0, 0), NotAfter: begin.AddDate(9, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.private.Public(), key.private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der})
}

func leaf(t testing.TB, chain []byte) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode(chain)
	if block == nil {
		t.Fatalf("no PEM in %q", chain)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}
