package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"

	"skep/model"
)

const (
	requestBlock = "CERTIFICATE REQUEST"
	keyBlock     = "PRIVATE KEY"

	encryptedKeyBlock = "ENCRYPTED PRIVATE KEY"
	// nodeKeySize is the size of a P-256 key in bytes.
	nodeKeySize = 32
)

// Key is a node's private key. It prints as "[secret]".
type Key struct{ private *ecdsa.PrivateKey }

// NewKey generates a P-256 key.
func NewKey() (Key, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Key{}, fmt.Errorf("generate node key: %w", err)
	}
	return Key{private}, nil
}

// ParseKey is the inverse of Key.Reveal.
func ParseKey(text []byte) (Key, error) {
	file, err := parseKeyFile(text)
	return file.key, err
}

// Reveal returns the key as unencrypted PEM.
func (k Key) Reveal() ([]byte, error) { return encodePrivateKey(k.private, nil) }

// keyOf is the inverse of Key.raw.
func keyOf(raw *[nodeKeySize]byte) (Key, error) {
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw[:])
	if err != nil {
		return Key{}, model.Errorf(model.Invalid, "node key: %w", err)
	}
	return Key{private}, nil
}

// raw returns the private scalar of a P-256 key.
func (k Key) raw() (*[nodeKeySize]byte, error) {
	raw, err := k.private.Bytes()
	if err != nil || len(raw) != nodeKeySize {
		return nil, model.Errorf(model.Internal, "node key: it has %d bytes, want %d: %w", len(raw), nodeKeySize, err)
	}
	return (*[nodeKeySize]byte)(raw), nil
}

// Request returns a PEM CSR for the key. Its subject is empty, because the issuer sets it.
func (k Key) Request() ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{SignatureAlgorithm: x509.ECDSAWithSHA256}, k.private)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}), nil
}

// String keeps keys out of messages.
func (Key) String() string { return "[secret]" }

// GoString keeps keys out of %#v.
func (Key) GoString() string { return "[secret]" }

// LogValue keeps keys out of logs.
func (Key) LogValue() slog.Value { return slog.StringValue("[secret]") }

// matches reports whether cert was issued for this key.
func (k Key) matches(cert *x509.Certificate) bool {
	return k.private != nil && k.private.PublicKey.Equal(cert.PublicKey)
}

// matchesChain reports whether the leaf of a PEM chain was issued for this key.
func (k Key) matchesChain(chain []byte) bool {
	cert, err := Leaf(chain)
	return err == nil && k.matches(cert)
}

func encodePrivateKey(key crypto.PrivateKey, headers map[string]string) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a private key: %w", err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: keyBlock, Headers: headers, Bytes: der})
	if text == nil {
		return nil, model.Errorf(model.Invalid, "encode a private key: a header has a colon in its name")
	}
	return text, nil
}

// parsePrivateKey reads PKCS#8, or the SEC 1 and PKCS#1 forms that older peers
// write.
func parsePrivateKey(block *pem.Block) (crypto.Signer, error) {
	var key any
	var err error
	switch block.Type {
	case keyBlock:
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case encryptedKeyBlock:
		return nil, model.Errorf(model.Precondition, "the private key is encrypted: it needs the swarm's unlock key")
	default:
		return nil, model.Errorf(model.Invalid, "PEM block of type %q is not a private key", block.Type)
	}
	if err != nil {
		return nil, model.Errorf(model.Invalid, "private key: %w", err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, model.Errorf(model.Invalid, "private key: %T cannot sign", key)
	}
	return signer, nil
}
