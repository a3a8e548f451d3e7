package ca

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"skep/model"
)

// minRootLife is the minimum remaining validity of a new root.
const minRootLife = 365 * 24 * time.Hour

// ParseSigningRoot validates the PEM certificate and key for a root rotation. The key may
// be empty if an external CA holds it. All errors are Invalid.
func ParseSigningRoot(certPEM, keyPEM []byte, now time.Time) (*Root, error) {
	if len(certPEM) == 0 {
		return nil, model.Errorf(model.Invalid, "signing CA: got a key and no certificate: provide the matching root certificate")
	}
	root, err := ParseRoot(bytes.TrimSpace(certPEM), now)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "signing CA: %w", err)
	}
	// Re-encode canonically, because join tokens contain a digest of the exact bytes.
	root, err = ParseRoot(pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: root.certs[0].Raw}), now)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "signing CA: %w", err)
	}
	if n := bytes.Count(certPEM, []byte("-----BEGIN ")); n != 1 {
		return nil, model.Errorf(model.Invalid, "signing CA: got %d certificates: provide exactly one root", n)
	}
	cert := root.certs[0]
	switch {
	case !cert.IsCA || cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, model.Errorf(model.Invalid, "signing CA: the certificate %q may not sign certificates: provide a CA certificate", cert.Subject)
	case cert.NotAfter.Sub(now) < minRootLife:
		return nil, model.Errorf(model.Invalid, "signing CA: the certificate %q expires at %s: a root must be valid for at least another year", cert.Subject, formatTime(cert.NotAfter))
	case len(keyPEM) == 0:
		return root, nil
	}
	if _, err := NewSigner(root, keyPEM); err != nil {
		return nil, model.Errorf(model.Invalid, "signing CA: the key does not match the certificate: %w", err)
	}
	return root, nil
}

// SameCertificate reports whether a and b start with the same PEM block, ignoring
// formatting. Invalid PEM never matches.
func SameCertificate(a, b []byte) bool {
	x, _ := pem.Decode(a)
	y, _ := pem.Decode(b)
	return x != nil && y != nil && bytes.Equal(x.Bytes, y.Bytes)
}

// SharesKey reports whether the two roots have a public key in common.
func (r *Root) SharesKey(other *Root) bool {
	return slices.ContainsFunc(other.certs, r.hasKeyOf)
}

// CrossSign returns next's first certificate as a PEM intermediate signed by s. With it,
// nodes that trust only the old root can verify certificates from the new one.
func (s *Signer) CrossSign(next *Root) ([]byte, error) {
	cert := next.certs[0]
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber:          serial,
		RawSubject:            cert.RawSubject,
		Subject:               cert.Subject,
		NotBefore:             s.cert.NotBefore, // independent of the clock, as in NewRoot
		NotAfter:              cert.NotAfter,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		SubjectKeyId:          cert.SubjectKeyId,
	}
	if s.cert.NotAfter.Before(template.NotAfter) {
		template.NotAfter = s.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, s.cert, cert.PublicKey, s.key)
	if err != nil {
		return nil, fmt.Errorf("cross-sign the new root: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der}), nil
}

// CheckIntermediate verifies that the PEM intermediate is next, cross-signed by old.
func CheckIntermediate(intermediate []byte, old, next *Root, now time.Time) error {
	cert, err := Leaf(intermediate)
	if err != nil {
		return model.Errorf(model.Invalid, "intermediate certificate: %w", err)
	}
	want := next.certs[0]
	if !bytes.Equal(cert.RawSubjectPublicKeyInfo, want.RawSubjectPublicKeyInfo) || !bytes.Equal(cert.RawSubject, want.RawSubject) || !cert.IsCA {
		return model.Errorf(model.Invalid, "intermediate certificate: it is for %q and not for the new root", cert.Subject)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: old.pool, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return model.Errorf(model.Invalid, "intermediate certificate: the old root did not sign it: %w", err)
	}
	return nil
}

// rootRequest returns a PEM CSR for cross-signing root at an external CA.
func rootRequest(root *Root, keyPEM []byte) ([]byte, error) {
	signer, err := NewSigner(root, keyPEM)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{RawSubject: signer.cert.RawSubject}, signer.key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request for the root: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}), nil
}
