package ca_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/sys/vfs"
	"skep/model"
)

func newRoot(t *testing.T) (*ca.Root, []byte) {
	t.Helper()
	root, key, err := ca.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root, key
}

// selfSigned creates a certificate like one a user would supply.
func selfSigned(t *testing.T, change func(*x509.Certificate)) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "theirs"}, BasicConstraintsValid: true, IsCA: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(2 * 365 * 24 * time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	change(c)
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestSigningRootValidation(t *testing.T) {
	t.Parallel()
	root, key := newRoot(t)
	_, otherKey := newRoot(t)
	good := selfSigned(t, func(*x509.Certificate) {})
	tests := []struct {
		name, want string
		cert, key  []byte
	}{
		{"with its key", "", root.PEM(), key},
		{"without a key", "", root.PEM(), nil},
		{"user-supplied", "", good, nil},
		{"with blank lines around", "", append([]byte("\n \n"), append(bytes.Clone(root.PEM()), '\n', '\n')...), key},
		{"a key alone", "a key and no certificate", nil, key},
		{"mismatched key", "does not match", root.PEM(), otherKey},
		{"garbage", "no PEM certificate", []byte("garbage"), nil},
		{"two roots", "got 2 certificates", append(bytes.Clone(root.PEM()), good...), nil},
		{"a leaf", "may not sign certificates", selfSigned(t, func(c *x509.Certificate) { c.IsCA, c.KeyUsage = false, x509.KeyUsageDigitalSignature }), nil},
		{"expires soon", "at least another year", selfSigned(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(364 * 24 * time.Hour) }), nil},
		{"expired", "expired at", selfSigned(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), nil},
	}
	for _, test := range tests {
		got, err := ca.ParseSigningRoot(test.cert, test.key, time.Now())
		switch {
		case test.want == "" && (err != nil || !ca.SameCertificate(got.PEM(), test.cert) || bytes.HasPrefix(got.PEM(), []byte("\n"))):
			t.Errorf("%s: %v", test.name, err)
		case test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)):
			t.Errorf("%s: got %v, want …%s…", test.name, err, test.want)
		}
	}
}

func TestCrossSignedChainVerifiesUnderBothRoots(t *testing.T) {
	t.Parallel()
	old, oldKey := newRoot(t)
	next, nextKey := newRoot(t)
	signer, err := ca.NewSigner(old, oldKey)
	if err != nil {
		t.Fatal(err)
	}
	cross, err := signer.CrossSign(next)
	if err != nil {
		t.Fatal(err)
	}
	checkTrustedByBoth(t, old, next, nextKey, cross)
	if err := ca.CheckIntermediate(cross, next, next, time.Now()); model.KindOf(err) != model.Invalid {
		t.Errorf("intermediate with the wrong issuer: %v", err)
	}
	if err := ca.CheckIntermediate(cross, old, old, time.Now()); model.KindOf(err) != model.Invalid {
		t.Errorf("intermediate for the wrong root: %v", err)
	}
	if err := ca.CheckIntermediate(cross, old, next, time.Now().AddDate(-9, 0, 0)); err != nil {
		t.Errorf("intermediate signed with a clock nine years ahead: %v", err)
	}
	if old.SharesKey(next) || !old.SharesKey(old) {
		t.Error("SharesKey must be true only for the same root")
	}
}

// node creates a node's identity, files and certificate.
func node(t *testing.T, root *ca.Root, rootKey, intermediate []byte) (*ca.Identity, *ca.Files, *ca.Certificate) {
	t.Helper()
	signer, err := ca.NewSigner(root, rootKey)
	if err != nil {
		t.Fatal(err)
	}
	key, csr := request(t)
	chain, err := signer.Sign(csr, ca.Subject{NodeID: "n", Org: "cluster", Role: api.NodeRole_WORKER}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.NewCertificate(root, append(chain, intermediate...), key)
	if err != nil {
		t.Fatal(err)
	}
	files := ca.NewFiles(vfs.NewMem(), "certificates")
	if err := files.Save(root, cert); err != nil {
		t.Fatal(err)
	}
	return ca.NewIdentity(root, cert, nil), files, cert
}

// rotatingNode returns a node that has a certificate from next, but still trusts old.
func rotatingNode(t *testing.T, old, next *ca.Root, nextKey, cross []byte) (*ca.Identity, *ca.Files) {
	t.Helper()
	identity, files, cert := node(t, next, nextKey, cross)
	if err := files.SaveRoot(old); err != nil {
		t.Fatal(err)
	}
	identity.Replace(old, cert)
	return identity, files
}

// The node's files are only those that every release writes at the end of a rotation.
func TestRetiredRootIsNotTrustedAgain(t *testing.T) {
	t.Parallel()
	old, oldKey := newRoot(t)
	next, nextKey := newRoot(t)
	cross := crossSign(t, old, oldKey, next)
	_, files, _ := node(t, next, nextKey, cross)
	root, cert, err := files.Load(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	identity := ca.NewIdentity(root, cert, nil)
	_, _, oldCert := node(t, old, oldKey, nil)

	for name, retired := range map[string]*ca.Root{"alone": old, "in a bundle": bundleOf(t, next, old)} {
		_, downloaded := identity.Trusting(retired)
		_, sent := identity.Trust(files, retired.PEM())
		renewed := identity.Take(files, retired, retired, oldCert)
		for way, err := range map[string]error{"downloaded": downloaded, "sent": sent, "with a renewal": renewed} {
			if model.KindOf(err) != model.Denied || !strings.Contains(err.Error(), "retired") {
				t.Errorf("%s, %s: got %v, want Denied as retired", name, way, err)
			}
		}
	}
	if kept, _, err := files.Load(time.Now()); err != nil || kept.Digest() != next.Digest() || identity.Root() != root {
		t.Errorf("the root has changed: %v", err)
	}

	// Only the current root can bring the old one back, with a rotation of its own.
	identity, files = rotatingNode(t, next, old, oldKey, crossSign(t, next, nextKey, old))
	if changed, err := identity.Trust(files, old.PEM()); !changed || err != nil {
		t.Errorf("a rotation back to the old root: %v, %v", changed, err)
	}
}

func TestDownloadedBundleCannotAddUnrelatedRoot(t *testing.T) {
	t.Parallel()
	old, oldKey := newRoot(t)
	next, nextKey := newRoot(t)
	foreign, _ := newRoot(t)
	identity, _ := rotatingNode(t, old, next, nextKey, crossSign(t, old, oldKey, next))
	for _, own := range []*ca.Root{old, next} {
		if _, err := identity.Trusting(own); err != nil {
			t.Errorf("a root of this swarm: %v", err)
		}
		if _, err := identity.Trusting(bundleOf(t, own, foreign)); model.KindOf(err) != model.Denied {
			t.Errorf("with another root appended: got %v, want Denied", err)
		}
	}
}

func crossSign(t *testing.T, by *ca.Root, key []byte, next *ca.Root) []byte {
	t.Helper()
	signer, err := ca.NewSigner(by, key)
	if err != nil {
		t.Fatal(err)
	}
	cross, err := signer.CrossSign(next)
	if err != nil {
		t.Fatal(err)
	}
	return cross
}

func bundleOf(t *testing.T, a, b *ca.Root) *ca.Root {
	t.Helper()
	root, err := ca.ParseRoot(append(bytes.Clone(a.PEM()), b.PEM()...), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// A node trusts a new root only if its own certificate verifies against that root. Otherwise
// it could no longer authenticate.
func TestTrustAcceptsOnlyOwnSwarmRoots(t *testing.T) {
	t.Parallel()
	old, oldKey := newRoot(t)
	next, nextKey := newRoot(t)
	foreign, _ := newRoot(t)
	cross := crossSign(t, old, oldKey, next)

	identity, files, _ := node(t, old, oldKey, nil)
	for what, bundle := range map[string][]byte{"another swarm's root": foreign.PEM(), "the new root, before it has signed": next.PEM()} {
		changed, err := identity.Trust(files, bundle)
		if changed || model.KindOf(err) != model.Denied || !strings.Contains(err.Error(), "leave and join again") {
			t.Errorf("%s: %v, %v, want Denied", what, changed, err)
		}
	}
	if changed, err := identity.Trust(files, []byte("garbage")); changed || model.KindOf(err) != model.Invalid {
		t.Errorf("garbage: %v, %v, want Invalid", changed, err)
	}
	if changed, err := identity.Trust(files, old.PEM()); changed || err != nil {
		t.Errorf("the same root again: %v, %v, want nothing", changed, err)
	}
	if kept, _, err := files.Load(time.Now()); err != nil || kept.Digest() != old.Digest() {
		t.Errorf("a refused root was stored: %v", err)
	}

	// A swarm may use a bundle of both roots during a transition.
	if changed, err := identity.Trust(files, append(bytes.Clone(old.PEM()), foreign.PEM()...)); !changed || err != nil {
		t.Errorf("a bundle that holds the old root: %v, %v, want a change", changed, err)
	}

	// During a rotation, a certificate is signed by the new root and chains to the old one.
	identity, files = rotatingNode(t, old, next, nextKey, cross)
	woken := identity.Changed()
	if changed, err := identity.Trust(files, next.PEM()); !changed || err != nil {
		t.Fatalf("the new root: %v, %v", changed, err)
	}
	select {
	case <-woken:
	default:
		t.Error("Trust sent no notification")
	}
	root, cert, err := files.Load(time.Now())
	if err != nil || root.Digest() != next.Digest() || cert.NodeID != "n" || identity.Root().Digest() != next.Digest() {
		t.Errorf("after the rotation the node loads %v, %v", cert, err)
	}
}

// A renewal that started under the old root must not restore that root after the node has
// switched to the new one.
func TestConcurrentRenewalKeepsNewRoot(t *testing.T) {
	t.Parallel()
	old, oldKey := newRoot(t)
	next, nextKey := newRoot(t)
	identity, files := rotatingNode(t, old, next, nextKey, crossSign(t, old, oldKey, next))
	asked, cert := identity.Root(), identity.Certificate()
	if _, err := identity.Trust(files, next.PEM()); err != nil {
		t.Fatal(err)
	}
	under, err := cert.Under(asked)
	if err != nil {
		t.Fatal(err)
	}
	if err := identity.Take(files, asked, asked, under); err != nil {
		t.Fatal(err)
	}
	if root, _, err := files.Load(time.Now()); err != nil || root.Digest() != next.Digest() || identity.Root().Digest() != next.Digest() {
		t.Errorf("the old root is back: %v", err)
	}
}
