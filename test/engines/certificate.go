package engines

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"time"
)

// The certificate of all registries, and its key. [Isolate] has replaced both folders with empty ones.
const (
	// registryCertificate is its own authority, and takes the place of the machine's. So every program trusts it,
	// whatever its environment.
	registryCertificate = "/etc/ssl/certs/ca-certificates.crt"
	registryKey         = "/etc/docker/registry.key"
)

// writeRegistryCertificate creates a certificate for loopback, and for the test process's address in every lab.
func writeRegistryCertificate() error {
	if _, err := os.Stat(registryKey); err == nil { // a test has started the test program again
		return nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "registries of the engine tests"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	for number := range maxLabs {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP((&Lab{number: number}).Manager()))
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(registryCertificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o644),
		os.WriteFile(registryKey, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600),
	)
}

// registryTLS returns the TLS configuration of a registry that the test process serves.
func registryTLS() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(registryCertificate, registryKey)
	return &tls.Config{Certificates: []tls.Certificate{pair}}, err
}
