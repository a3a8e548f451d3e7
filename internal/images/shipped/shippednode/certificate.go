package shippednode

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/netip"
	"time"

	"skep/internal/state"
)

// Certificate is the self-signed certificate of one node's registry, with its key.
type Certificate struct {
	pair tls.Certificate
	// withKey is the certificate and its private key, in PEM.
	withKey []byte
}

// NewCertificate returns a certificate for the registry's address. It cannot sign others, and it is valid whatever
// the clock says, so it needs no renewal.
func NewCertificate(nodeID string) (*Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{"Skep shipped images"}, CommonName: nodeID},
		IPAddresses:           []net.IP{netip.MustParseAddrPort(state.ImageHost).Addr().AsSlice()},
		NotBefore:             time.Unix(0, 0),
		NotAfter:              time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC), // no expiry, by RFC 5280
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	leaf, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return ParseCertificate(append(encodeLeaf(leaf), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...))
}

// ParseCertificate reads the result of [Certificate.WithKey].
func ParseCertificate(withKey []byte) (*Certificate, error) {
	pair, err := tls.X509KeyPair(withKey, withKey)
	if err != nil {
		return nil, err
	}
	return &Certificate{pair: pair, withKey: withKey}, nil
}

// WithKey returns the certificate and its private key, in PEM.
func (c *Certificate) WithKey() []byte { return c.withKey }

func encodeLeaf(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
