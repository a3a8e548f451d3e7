package ca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/model"
)

const handshakeTimeout = 15 * time.Second

// Peer is the verified identity of the other end of a connection. NodeID is empty if the
// peer presented no certificate.
type Peer struct {
	credentials.CommonAuthInfo
	NodeID string
	Org    string
	OUs    []string
	// NotBefore and NotAfter bound the validity of the certificate; a connection may outlive it.
	NotBefore, NotAfter time.Time
}

// AuthType is "tls".
func (Peer) AuthType() string { return "tls" }

// ServerCredentials returns the node's server credentials. They require TLS 1.2 or newer
// and verify a client certificate if there is one. ALPN is optional, because Docker Engines
// stop offering it after their first certificate renewal.
func (i *Identity) ServerCredentials() credentials.TransportCredentials {
	return &transport{server: func() (*tls.Config, error) {
		s := i.state.Load()
		return &tls.Config{
			MinVersion:   tls.VersionTLS12,
			Time:         i.now,
			Certificates: []tls.Certificate{s.cert.pair},
			ClientAuth:   tls.VerifyClientCertIfGiven,
			ClientCAs:    s.root.pool,
			NextProtos:   []string{"h2"},
			// Session resumption would skip certificate verification.
			SessionTicketsDisabled: true,
		}, nil
	}, now: i.now}
}

// ClientCredentials returns the node's client credentials. The server must belong to this
// cluster and have serverName: ManagerOU, or CAName for certificate requests.
func (i *Identity) ClientCredentials(serverName string) credentials.TransportCredentials {
	return &transport{client: func() (*tls.Config, error) {
		s := i.state.Load()
		if err := s.cert.Valid(i.now()); err != nil {
			return nil, err
		}
		config := clientConfig(serverName, s.root, i.now)
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.cert.pair, nil }
		config.VerifyConnection = func(state tls.ConnectionState) error {
			org := state.PeerCertificates[0].Subject.Organization
			if !slices.Contains(org, s.cert.ClusterID) {
				return model.Errorf(model.Denied, "the manager belongs to swarm %q, this node to %q", org, s.cert.ClusterID)
			}
			return nil
		}
		return config, nil
	}, now: i.now}
}

// JoinCredentials returns client credentials for a node without a certificate. With a nil
// root the server is not verified. Use that only to download a root that is verified
// afterwards.
func JoinCredentials(root *Root, now func() time.Time) credentials.TransportCredentials {
	if now == nil {
		now = time.Now
	}
	return &transport{client: func() (*tls.Config, error) { return clientConfig(CAName, root, now), nil }, now: now}
}

func clientConfig(serverName string, root *Root, now func() time.Time) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, Time: now, ServerName: serverName, NextProtos: []string{"h2"}}
	if root == nil {
		config.InsecureSkipVerify = true
	} else {
		config.RootCAs = root.pool
	}
	return config
}

// transport builds a tls.Config for every handshake, so that it uses the current identity.
type transport struct {
	server, client func() (*tls.Config, error)
	now            func() time.Time
}

func (t *transport) ClientHandshake(ctx context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if t.client == nil {
		return nil, nil, errors.New("these credentials are for servers")
	}
	config, err := t.client()
	if err != nil {
		return nil, nil, err
	}
	return t.handshake(ctx, tls.Client(raw, config))
}

func (t *transport) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if t.server == nil {
		return nil, nil, errors.New("these credentials are for clients")
	}
	config, err := t.server()
	if err != nil {
		return nil, nil, err
	}
	return t.handshake(context.Background(), tls.Server(raw, config))
}

func (t *transport) handshake(ctx context.Context, conn *tls.Conn) (net.Conn, credentials.AuthInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, nil, t.explain(err)
	}
	return conn, peerOf(conn.ConnectionState()), nil
}

// explain adds the likely cause to a handshake error.
func (t *transport) explain(err error) error {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil {
		if validityErr := checkValidity("the certificate of the peer", invalid.Cert, t.now()); validityErr != nil {
			return fmt.Errorf("tls handshake: %w", validityErr)
		}
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return model.Errorf(model.Denied, "tls handshake: the peer belongs to another swarm, or the root of this one has changed: %w", err)
	}
	return fmt.Errorf("tls handshake: %w", err)
}

func peerOf(state tls.ConnectionState) Peer {
	p := Peer{SecurityLevel: credentials.PrivacyAndIntegrity}
	// Never take an identity from an unverified certificate.
	if len(state.VerifiedChains) == 0 {
		return p
	}
	leaf := state.PeerCertificates[0]
	p.NodeID, p.OUs = leaf.Subject.CommonName, leaf.Subject.OrganizationalUnit
	p.NotBefore, p.NotAfter = leaf.NotBefore, leaf.NotAfter
	if len(leaf.Subject.Organization) > 0 {
		p.Org = leaf.Subject.Organization[0]
	}
	return p
}

// Info implements credentials.TransportCredentials.
func (t *transport) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone returns t: it has no state of its own.
func (t *transport) Clone() credentials.TransportCredentials { return t }

// OverrideServerName is not supported.
func (t *transport) OverrideServerName(string) error {
	return errors.New("the server name of a swarm is fixed")
}
