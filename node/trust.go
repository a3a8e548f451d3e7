package node

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/ca"
	"skep/client"
	"skep/model"
)

// rootLookupInterval is the minimum time between two lookups of a new root CA.
const rootLookupInterval = 5 * time.Second

// maintainIdentity starts the goroutines that renew the certificate, follow root
// rotations and report both to the managers.
func (n *node) maintainIdentity(ctx context.Context, run func(func() error)) {
	run(func() error { return ignoreCanceled(n.renewer.Run(ctx)) })
	run(func() error { n.followRoot(ctx); return nil })
	run(func() error { n.reportIdentity(ctx); return nil })
}

// reportIdentity refreshes the node description when the certificate or root changes.
func (n *node) reportIdentity(ctx context.Context) {
	for {
		changed := n.identity.Changed()
		select {
		case <-changed:
			n.agent.Refresh()
			n.wakePairing() // a promotion needs the pairing to be verified again
		case <-ctx.Done():
			return
		}
	}
}

// obtainCertificate gets a new certificate. A valid certificate is renewed over mutual
// TLS. With one that has expired or is not yet valid, the node proves possession of its
// key instead. A manager that reaches no peer issues itself a short-lived certificate
// from its own log, which lets a swarm restart after all its managers' certificates
// have expired.
func (n *node) obtainCertificate(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	if n.expired() == nil {
		return n.renew(ctx)
	}
	if root, cert, err := n.files.Load(n.cfg.Now()); err == nil && cert.Valid(n.cfg.Now()) == nil {
		// The clock has been corrected, and the certificate on disk is valid again.
		// Self-issued certificates are never saved.
		n.identity.Replace(root, cert)
		return n.renew(ctx)
	}
	select {
	case <-n.roleStarted: // a manager must know its own address first
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	m := n.manager.Load()
	root, cert, err := n.recoverCertificate(ctx)
	if err == nil || m == nil || model.KindOf(err) == model.Denied {
		return root, cert, err
	}
	root, cert, selfErr := m.SelfIssue(ctx)
	if selfErr != nil {
		return nil, nil, errors.Join(err, selfErr)
	}
	n.cfg.Log.WarnContext(ctx, "certificate is not valid and no other manager renewed it; using a self-issued certificate for one hour",
		slog.String("node.id", cert.NodeID), slog.Any("error", err))
	n.identity.Replace(root, cert)
	return n.renew(ctx)
}

// renew requests a new certificate using the current one. A manager prefers to ask a
// peer, which only accepts the request if their clocks roughly agree. Otherwise a
// leader with a slow clock would issue itself a certificate that its peers consider
// expired.
func (n *node) renew(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	key, err := n.files.NextKey()
	if err != nil {
		return nil, nil, err // do not request a certificate for a key that cannot be saved
	}
	j := n.joiner()
	if addr := n.addr.Load(); addr != nil && n.manager.Load() != nil {
		if others := n.otherPeers(*addr); len(others) > 0 {
			j.Managers = client.NewManagers(others...)
		}
	}
	return j.Renew(ctx, n.identity, key)
}

// expired returns an error if the certificate has expired or is not yet valid.
func (n *node) expired() error { return n.identity.Certificate().Valid(n.cfg.Now()) }

// recoverCertificate asks the other managers to replace an invalid certificate.
func (n *node) recoverCertificate(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	own := ""
	if addr := n.addr.Load(); addr != nil {
		own = *addr
	}
	others := n.otherManagers(own)()
	if len(others) == 0 {
		return nil, nil, model.Errorf(model.Unavailable, "%w; there is no other manager to ask for a new one", n.expired())
	}
	j := n.joiner()
	j.Managers = client.NewManagers(others...)
	root, cert, err := j.Recover(ctx, n.identity, n.identity.Certificate().Key())
	if model.KindOf(err) == model.Denied {
		// The managers may have issued a newer certificate that this node never saved.
		if asked, ok := n.files.PendingKey(); ok {
			if root, cert, retryErr := j.Recover(ctx, n.identity, asked); retryErr == nil {
				return root, cert, nil
			}
		}
	}
	if err != nil {
		return nil, nil, errors.Join(err, n.expired()) // err comes first so that it determines the kind
	}
	return root, cert, nil
}

// trust adopts a root bundle sent by a manager, if it belongs to this swarm.
func (n *node) trust(bundle []byte) {
	changed, err := n.identity.Trust(n.files, bundle)
	switch {
	case diskFull(err):
		n.cfg.Log.Error("cannot save the new root certificate: the disk of the state directory is full; free some space", slog.String("dir", n.dir.path), slog.Any("error", err))
	case err != nil:
		n.cfg.Log.Warn("rejected the root certificate sent by a manager", slog.Any("error", err))
	case changed:
		n.cfg.Log.Info("adopted the swarm's new root certificate", slog.String("digest", ca.HashOf(bundle)))
	}
}

// followRoot looks up the current root whenever a manager presents a certificate from
// an unknown one. That happens if the node was offline during a root rotation.
func (n *node) followRoot(ctx context.Context) {
	for {
		select {
		case <-n.unknownRoot:
		case <-ctx.Done():
			return
		}
		next, err := n.joiner().FollowRoot(ctx, n.identity)
		switch {
		case err == nil:
			n.trust(next.Root().PEM())
		case ctx.Err() == nil:
			n.cfg.Log.WarnContext(ctx, "a manager's certificate is signed by an unknown root, and no verifiable new root was found", slog.Any("error", err))
		}
		timer := time.NewTimer(rootLookupInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// rootWatchingCreds signals unknownRoot when a handshake fails with an unknown
// authority.
type rootWatchingCreds struct {
	credentials.TransportCredentials
	unknownRoot chan<- struct{}
}

// ClientHandshake implements credentials.TransportCredentials.
func (c rootWatchingCreds) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	var unknown x509.UnknownAuthorityError
	if errors.As(err, &unknown) {
		select {
		case c.unknownRoot <- struct{}{}:
		default:
		}
	}
	return conn, info, err
}

// Clone returns c, which is immutable.
func (c rootWatchingCreds) Clone() credentials.TransportCredentials { return c }
