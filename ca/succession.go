package ca

import (
	"bytes"
	"crypto/x509"
	"slices"

	"skep/model"
)

// After a rotation, a node's chain still holds the new root cross-signed by the old one, so both
// roots verify its certificate. That intermediate also shows which of the two came first. The
// order therefore needs no stored history: once the intermediate is gone, the old root no longer
// verifies the certificate at all.

// checkNotRetired rejects a bundle with a root that the trusted one has replaced.
func (i *Identity) checkNotRetired(next *Root) error {
	s := i.state.Load()
	for _, candidate := range next.certs {
		if !s.root.hasKeyOf(candidate) && slices.ContainsFunc(s.cert.signedBy(candidate), s.root.hasKeyOf) {
			return model.Errorf(model.Denied, "the root %s was retired by a CA rotation, and node %s will not trust it again: "+
				"restore a backup from after the rotation, or make the node leave and join again", next.Digest(), i.NodeID())
		}
	}
	return nil
}

// checkIssuers rejects a bundle with a new root that has no part in the node's certificate. Anyone
// can append such a root to the swarm's public one.
func (i *Identity) checkIssuers(next *Root) error {
	s := i.state.Load()
	for _, candidate := range next.certs {
		if !s.root.hasKeyOf(candidate) && len(s.cert.signedBy(candidate)) == 0 {
			return model.Errorf(model.Denied, "the bundle %s contains a root, %.80q, that did not issue the certificate "+
				"of node %s: the node must leave and join again", next.Digest(), candidate.Subject.CommonName, i.NodeID())
		}
	}
	return nil
}

func (r *Root) hasKeyOf(cert *x509.Certificate) bool {
	return slices.ContainsFunc(r.certs, func(own *x509.Certificate) bool {
		return bytes.Equal(own.RawSubjectPublicKeyInfo, cert.RawSubjectPublicKeyInfo)
	})
}

// signedBy returns the certificates of the chain that issuer has signed.
func (c *Certificate) signedBy(issuer *x509.Certificate) []*x509.Certificate {
	var signed []*x509.Certificate
	for _, der := range c.pair.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil && cert.CheckSignatureFrom(issuer) == nil {
			signed = append(signed, cert)
		}
	}
	return signed
}
