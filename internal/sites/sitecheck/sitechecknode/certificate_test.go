package sitechecknode

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
)

func TestOnlyTheStagingAuthorityIsMarked(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		organization, name string
		want               bool
	}{
		{"Let's Encrypt", "(STAGING) Ersatz Emmer YR2", true},
		{"(STAGING) Let's Encrypt", "(STAGING) Pseudo Plum E5", true},
		{"Let's Encrypt", "YR2", false},
		{"Our Staging Authority", "(STAGING) Ours", false},
	} {
		issuer := pkix.Name{Organization: []string{c.organization}, CommonName: c.name}
		if got := certificateOf(&x509.Certificate{Issuer: issuer}); got.Staging != c.want {
			t.Errorf("%s: got %v", issuer, got)
		}
	}
}
