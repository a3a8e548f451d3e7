package users

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	authorityLifetime = 50 * 365 * 24 * time.Hour
	// clockSkew is how far the clocks of a client and a manager may differ.
	clockSkew = 24 * time.Hour
	// maxRequest limits the size of a certificate request.
	maxRequest = 16 << 10
)

// ErrNoAuthority means that the swarm has no users.
var ErrNoAuthority = errors.New("this swarm has no users")

// Authority signs the certificates of users and user ports.
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// AuthorityOf returns the stored authority, or ErrNoAuthority.
func AuthorityOf(s *store.Snapshot) (*Authority, error) {
	stored, ok := collection.UserAuthorities().Get(s, state.UserAuthorityKind)
	if !ok {
		return nil, ErrNoAuthority
	}
	cert, certErr := x509.ParseCertificate(stored.GetCertificate())
	key, keyErr := x509.ParsePKCS8PrivateKey(stored.GetKey())
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, fmt.Errorf("read the authority of the users: %w", err)
	}
	return &Authority{cert: cert, key: key}, nil
}

// AuthorityName is the common name of the issuer of all users' certificates.
const AuthorityName = "skep-user-ca"

// ensureAuthority returns the stored authority, which it creates if necessary.
func ensureAuthority(tx *store.Tx) (*Authority, error) {
	if a, err := AuthorityOf(tx.Snapshot); !errors.Is(err, ErrNoAuthority) {
		return a, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: AuthorityName},
		NotBefore: tx.Now().Add(-clockSkew), NotAfter: tx.Now().Add(authorityLifetime),
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, fmt.Errorf("create the authority of the users: %w", err)
	}
	if err := collection.UserAuthorities().Put(tx, &skep.UserAuthority{Certificate: certDER, Key: keyDER}); err != nil {
		return nil, err
	}
	return AuthorityOf(tx.Snapshot)
}

func (a *Authority) sign(leaf *x509.Certificate, public crypto.PublicKey, now time.Time) ([]byte, error) {
	leaf.NotBefore, leaf.KeyUsage, leaf.BasicConstraintsValid = now.Add(-clockSkew), x509.KeyUsageDigitalSignature, true
	return x509.CreateCertificate(rand.Reader, leaf, a.cert, public, a.key)
}

// issue returns a client certificate for u.
func (a *Authority) issue(u *skep.User, public crypto.PublicKey, now time.Time) (*skep.UserCertificate, error) {
	der, err := a.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: u.GetName(), SerialNumber: u.GetId()},
		NotAfter:    u.GetExpiresAt().AsTime(),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, public, now)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of user %s: %w", u.GetName(), err)
	}
	return &skep.UserCertificate{User: u, Certificate: encode(der), CaCertificate: encode(a.cert.Raw)}, nil
}

func encode(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// ServerConfig returns the configuration of one connection to a user port that has the given host
// names and IP addresses. Signing costs about as much as the handshake, so the certificate is not kept.
func (a *Authority) ServerConfig(hosts []string, now func() time.Time) *tls.Config {
	clients := x509.NewCertPool()
	clients.AddCert(a.cert)
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Time: now, SessionTicketsDisabled: true,
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return a.serverCertificate(hosts, now())
		},
	}
}

func (a *Authority) serverCertificate(hosts []string, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	leaf := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "skep-user-port"},
		NotAfter:    now.Add(clockSkew),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, host)
		}
	}
	der, err := a.sign(leaf, key.Public(), now)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// requestKey returns the public key of a PEM certificate request.
func requestKey(text []byte) (crypto.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || len(text) > maxRequest {
		return nil, model.Errorf(model.Invalid, "the certificate request must be PEM of at most %d bytes", maxRequest)
	}
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err == nil && request.PublicKeyAlgorithm != x509.ECDSA {
		err = errors.New("use an ECDSA key")
	}
	if err == nil {
		err = request.CheckSignature()
	}
	if err != nil {
		return nil, model.Errorf(model.Invalid, "invalid certificate request: %w", err)
	}
	return request.PublicKey, nil
}

// Claimed returns the ID and name in a verified client certificate.
func Claimed(cert *x509.Certificate) (id, name string) {
	return cert.Subject.SerialNumber, cert.Subject.CommonName
}

// Authenticate returns the user of a verified client certificate, or a Denied error. The user's
// expiry is limited to that of the certificate.
func Authenticate(s *store.Snapshot, cert *x509.Certificate, now time.Time) (*skep.User, error) {
	id, name := Claimed(cert)
	u, ok := collection.Users().Get(s, id)
	if !ok {
		return nil, model.Errorf(model.Denied, "user %s was removed: ask an admin for a new certificate", name)
	}
	if cert.NotAfter.Before(u.GetExpiresAt().AsTime()) {
		u.ExpiresAt = timestamppb.New(cert.NotAfter)
	}
	if expiry := u.GetExpiresAt().AsTime(); !now.Before(expiry) {
		return nil, model.Errorf(model.Denied, "user %s expired at %s: ask an admin to run 'swarmctl user renew'",
			name, expiry.UTC().Format(time.RFC3339))
	}
	return u, nil
}
