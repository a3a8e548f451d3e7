package ca

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	"skep/api"
	"skep/model"
)

const (
	// DefaultLifetime is the default validity of a node certificate.
	DefaultLifetime = 90 * 24 * time.Hour
	// MinLifetime is the shortest lifetime that is honoured.
	MinLifetime = time.Hour
	// maxRequest limits the size of a CSR. One for an 8192-bit RSA key takes 3 KB.
	maxRequest = 16 << 10
)

// Signer signs node certificates with a root's key. It is safe for concurrent use.
type Signer struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// NewSigner returns a Signer for the certificate in root that matches keyPEM.
func NewSigner(root *Root, keyPEM []byte) (*Signer, error) {
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, model.Errorf(model.Precondition, "the root CA has no key in PEM format: certificates cannot be signed")
	}
	key, err := parsePrivateKey(block)
	if err != nil {
		return nil, fmt.Errorf("root CA key: %w", err)
	}
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	for _, cert := range root.certs {
		if ok && public.Equal(cert.PublicKey) {
			return &Signer{cert: cert, key: key}, nil
		}
	}
	return nil, model.Errorf(model.Precondition, "the root CA key matches none of the %d root certificates", len(root.certs))
}

// Subject identifies the node that a certificate is issued to.
type Subject struct {
	NodeID string
	// Org is the cluster's ID.
	Org  string
	Role api.NodeRole
}

// Sign issues a PEM certificate for the public key in a PEM CSR, ignoring the CSR's other
// fields. A lifetime below MinLifetime means DefaultLifetime. A bad CSR gives an Invalid
// error.
func (s *Signer) Sign(request []byte, subject Subject, now time.Time, lifetime time.Duration) ([]byte, error) {
	public, err := requestKey(request)
	if err != nil {
		return nil, err
	}
	if lifetime < MinLifetime {
		lifetime = DefaultLifetime
	}
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	ou := OU(subject.Role)
	names := []string{ou, subject.NodeID}
	if subject.Role == api.NodeRole_MANAGER {
		names = append(names, CAName)
	}
	begin := now.Add(-backdate).UTC() // not rounded: managers order a node's certificates by NotBefore
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{Organization: []string{subject.Org}, OrganizationalUnit: []string{ou}, CommonName: subject.NodeID},
		NotBefore:             begin,
		NotAfter:              begin.Add(backdate + lifetime),
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
		DNSNames:              names,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, s.cert, public, s.key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of node %s: %w", subject.NodeID, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der}), nil
}

// CheckRequest validates the format of a CSR. Unlike Sign, it does not verify the
// signature.
func CheckRequest(request []byte) error {
	_, err := parseRequest(request)
	return err
}

func requestKey(request []byte) (crypto.PublicKey, error) {
	parsed, err := parseRequest(request)
	if err != nil {
		return nil, err
	}
	// The signature proves possession of the private key.
	if err := parsed.CheckSignature(); err != nil {
		return nil, model.Errorf(model.Invalid, "certificate request: its signature is wrong: %w", err)
	}
	return parsed.PublicKey, nil
}

func parseRequest(request []byte) (*x509.CertificateRequest, error) {
	if len(request) > maxRequest {
		return nil, model.Errorf(model.Invalid, "certificate request: %d bytes, at most %d are allowed", len(request), maxRequest)
	}
	block, rest := pem.Decode(request)
	switch {
	case block == nil:
		return nil, model.Errorf(model.Invalid, "certificate request: no PEM block in %d bytes", len(request))
	case block.Type != requestBlock:
		return nil, model.Errorf(model.Invalid, "certificate request: unexpected PEM block of type %.64q", block.Type)
	case len(bytes.TrimSpace(rest)) > 0:
		return nil, model.Errorf(model.Invalid, "certificate request: %d bytes after the request", len(rest))
	}
	parsed, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "certificate request: %w", err)
	}
	switch public := parsed.PublicKey.(type) {
	case *ecdsa.PublicKey:
	case *rsa.PublicKey:
		if size := public.N.BitLen(); size < 2048 || size > 8192 {
			return nil, model.Errorf(model.Invalid, "certificate request: RSA key of %d bits: must be 2048 to 8192", size)
		}
	default:
		return nil, model.Errorf(model.Invalid, "certificate request: unsupported key type %s: use ECDSA or RSA", parsed.PublicKeyAlgorithm)
	}
	return parsed, nil
}
