package siteprobe

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
)

func TestOnlyTheStagingAuthorityIsMarked(t *testing.T) {
	t.Parallel()
	for organization, want := range map[string]bool{"(STAGING) Let's Encrypt": true, "Let's Encrypt": false, "Our Staging Authority": false} {
		if got := certificateOf(&x509.Certificate{Issuer: pkix.Name{Organization: []string{organization}}}); got.Staging != want {
			t.Errorf("%s: got %v", organization, got)
		}
	}
}
