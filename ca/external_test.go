package ca_test

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/testing/cfssltest"
	"skep/internal/testing/testhost"
	"skep/model"
)

// externalFixture is a manager that has no root key and signs through external CAs.
type externalFixture struct {
	root     *ca.Root
	key      []byte
	external *ca.External
}

func newExternalFixture(t *testing.T) externalFixture {
	t.Helper()
	root, key, cert, err := ca.Bootstrap("cluster", "manager", time.Now(), ca.DefaultLifetime)
	if err != nil {
		t.Fatal(err)
	}
	return externalFixture{root: root, key: key, external: &ca.External{Identity: ca.NewIdentity(root, cert, nil)}}
}

func request(t *testing.T) (ca.Key, []byte) {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := key.Request()
	if err != nil {
		t.Fatal(err)
	}
	return key, csr
}

func subject() ca.Subject {
	return ca.Subject{NodeID: "n", Org: "cluster", Role: api.NodeRole_MANAGER}
}

func TestExternalCASigns(t *testing.T) {
	t.Parallel()
	a := newExternalFixture(t)
	server := cfssltest.Start(t, cfssltest.Config{Root: a.root, Key: a.key})
	key, csr := request(t)
	if err := a.external.Probe(t.Context(), server.URL); err != nil {
		t.Fatal(err)
	}
	chain, err := a.external.Sign(t.Context(), []string{server.URL}, a.root, csr, subject())
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.NewCertificate(a.root, chain, key)
	if err != nil || cert.NodeID != "n" || cert.ClusterID != "cluster" || cert.Role != api.NodeRole_MANAGER {
		t.Fatalf("%v, %v", cert, err)
	}
	if server.Signed() != 1 {
		t.Errorf("signed %d times, want once", server.Signed())
	}
}

// A rejected request fails permanently. A transient failure is retryable.
func TestExternalCAErrors(t *testing.T) {
	t.Parallel()
	a := newExternalFixture(t)
	answer := func(status int, body string) func(*cfssltest.Config) {
		return func(c *cfssltest.Config) {
			c.Answer = func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				_, _ = w.Write([]byte(body))
			}
		}
	}
	change := func(f func(*x509.Certificate)) func(*cfssltest.Config) {
		return func(c *cfssltest.Config) { c.Change = f }
	}
	other, otherKey, err := ca.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name, want string
		kind       model.Kind
		set        func(*cfssltest.Config)
	}{
		{"refused", "request refused: policy (code 7)", model.Invalid, answer(http.StatusBadRequest, `{"success":false,"errors":[{"code":7,"message":"policy"}]}`)},
		{"refused with status 200", "request refused: policy (code 7)", model.Invalid, answer(http.StatusOK, `{"success":false,"errors":[{"code":7,"message":"policy"}]}`)},
		{"refused without a reason", "without a reason", model.Invalid, answer(http.StatusOK, `{"success":false}`)},
		{"server error with a reason", "database", model.Unavailable, answer(http.StatusInternalServerError, `{"success":false,"errors":[{"code":11000,"message":"database"}]}`)},
		{"rate limited", "slow down", model.Unavailable, answer(http.StatusTooManyRequests, `{"success":false,"errors":[{"message":"slow down"}]}`)},
		{"broken", "HTTP status 500", model.Unavailable, answer(http.StatusInternalServerError, "oops")},
		{"no JSON", "not valid CFSSL JSON", model.Unavailable, answer(http.StatusOK, "<html>")},
		{"empty result", "contains no certificate", model.Unavailable, answer(http.StatusOK, `{"success":true,"result":{}}`)},
		{"too large", "larger than", model.Unavailable, answer(http.StatusOK, strings.Repeat("x", 300<<10))},
		{"redirect", "HTTP status 302", model.Unavailable, func(c *cfssltest.Config) {
			c.Answer = func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, "https://127.0.0.1:1/", http.StatusFound)
			}
		}},
		{"another node", "its subject is", model.Invalid, change(func(c *x509.Certificate) { c.Subject.CommonName = "other" })},
		{"another role", "its subject is", model.Invalid, change(func(c *x509.Certificate) { c.Subject.OrganizationalUnit = []string{ca.WorkerOU} })},
		{"another swarm", "its subject is", model.Invalid, change(func(c *x509.Certificate) { c.Subject.Organization = []string{"other"} })},
		{"a CA", "it is a CA certificate", model.Invalid, change(func(c *x509.Certificate) { c.IsCA = true })},
		{"expired", "expired", model.Invalid, change(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })},
		{"client is not trusted", "certificate", model.Unavailable, func(c *cfssltest.Config) { c.Clients = []*ca.Root{other} }},
		{"server is not trusted", "certificate", model.Unavailable, func(c *cfssltest.Config) { c.Root, c.Key, c.Clients = other, otherKey, []*ca.Root{a.root} }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			cfg := cfssltest.Config{Root: a.root, Key: a.key}
			test.set(&cfg)
			server := cfssltest.Start(t, cfg)
			_, csr := request(t)
			_, err := a.external.Sign(t.Context(), []string{server.URL}, a.root, csr, subject())
			if model.KindOf(err) != test.kind || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got kind %v: %v, want kind %v: …%s…", model.KindOf(err), err, test.kind, test.want)
			}
			working := cfssltest.Start(t, cfssltest.Config{Root: a.root, Key: a.key})
			if _, err := a.external.Sign(t.Context(), []string{server.URL, working.URL}, a.root, csr, subject()); err != nil {
				t.Errorf("with a working second CA: %v", err)
			}
			down := cfssltest.Config{Root: a.root, Key: a.key}
			answer(http.StatusServiceUnavailable, "")(&down)
			if _, err := a.external.Sign(t.Context(), []string{server.URL, cfssltest.Start(t, down).URL}, a.root, csr, subject()); model.KindOf(err) != model.Unavailable {
				t.Errorf("with an unavailable second CA: got %v, want a retryable error", err)
			}
		})
	}
}

func TestExternalCAFailover(t *testing.T) {
	t.Parallel()
	a := newExternalFixture(t)
	unreachable := "https://" + testhost.Addr(t) + "/sign"
	server := cfssltest.Start(t, cfssltest.Config{Root: a.root, Key: a.key})
	_, csr := request(t)
	if _, err := a.external.Sign(t.Context(), []string{unreachable, server.URL}, a.root, csr, subject()); err != nil {
		t.Error(err)
	}
	_, err := a.external.Sign(t.Context(), []string{unreachable}, a.root, csr, subject())
	if model.KindOf(err) != model.Unavailable || !strings.Contains(err.Error(), unreachable) {
		t.Errorf("got %v, want Unavailable with %s", err, unreachable)
	}
	if err := a.external.Probe(t.Context(), unreachable); model.KindOf(err) != model.Unavailable {
		t.Errorf("probe: got %v, want Unavailable", err)
	}
	if _, err := a.external.Sign(t.Context(), nil, a.root, csr, subject()); model.KindOf(err) != model.Precondition {
		t.Errorf("without a URL: got %v, want Precondition", err)
	}
}

func TestExternalCACrossSigns(t *testing.T) {
	t.Parallel()
	a := newExternalFixture(t)
	next, nextKey, err := ca.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	server := cfssltest.Start(t, cfssltest.Config{Root: a.root, Key: a.key})
	cross, err := a.external.CrossSign(t.Context(), []string{server.URL}, a.root, next, nextKey)
	if err != nil {
		t.Fatal(err)
	}
	checkTrustedByBoth(t, a.root, next, nextKey, cross)

	nonCA := cfssltest.Start(t, cfssltest.Config{Root: a.root, Key: a.key, Change: func(c *x509.Certificate) { c.IsCA = false }})
	if _, err := a.external.CrossSign(t.Context(), []string{nonCA.URL}, a.root, next, nextKey); model.KindOf(err) != model.Invalid {
		t.Errorf("non-CA intermediate: got %v, want Invalid", err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := a.external.CrossSign(canceled, []string{server.URL}, a.root, next, nextKey); err == nil {
		t.Error("CrossSign succeeded after its context was done")
	}
}

// checkTrustedByBoth checks that a certificate signed by next verifies against next and,
// through the intermediate, against old.
func checkTrustedByBoth(t *testing.T, old, next *ca.Root, nextKey, cross []byte) {
	t.Helper()
	if err := ca.CheckIntermediate(cross, old, next, time.Now()); err != nil {
		t.Error(err)
	}
	signer, err := ca.NewSigner(next, nextKey)
	if err != nil {
		t.Fatal(err)
	}
	key, csr := request(t)
	leaf, err := signer.Sign(csr, subject(), time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	chain := append(leaf, cross...)
	for who, root := range map[string]*ca.Root{"old": old, "new": next} {
		cert, err := ca.NewCertificate(root, chain, key)
		if err != nil {
			t.Errorf("the new certificate does not verify against the %s root: %v", who, err)
			continue
		}
		subject, public := cert.Issuer(root)
		want := next.Certificates()[0]
		if string(subject) != string(want.RawSubject) || string(public) != string(want.RawSubjectPublicKeyInfo) {
			t.Errorf("under the %s root the issuer is not the new root", who)
		}
	}
	if _, err := ca.NewCertificate(old, leaf, key); err == nil {
		t.Error("the new certificate verifies against the old root without the intermediate")
	}
}
