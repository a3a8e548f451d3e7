package node

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/ca"
	"skep/client"
	"skep/manager"
	"skep/model"
)

// rootLookupInterval is the minimum time between two lookups of a new root CA.
const rootLookupInterval = 5 * time.Second

// certRenewer renews a member's certificate and follows root rotations.
type certRenewer struct {
	cfg      *Config
	dir      *stateDir
	files    *ca.Files
	identity *ca.Identity
	role     *roleState
	conn     *connector
	renewer  *ca.Renewer
}

func newCertRenewer(conn *connector, files *ca.Files) *certRenewer {
	k := &certRenewer{cfg: conn.cfg, dir: conn.dir, files: files, identity: conn.identity, role: conn.role, conn: conn}
	k.renewer = ca.NewRenewer(ca.RenewerConfig{
		Identity: k.identity, Files: files, Rand: rand.Float64, Log: k.cfg.Log, Obtain: k.obtainCertificate,
	})
	return k
}

// obtainCertificate gets a new certificate. A valid certificate is renewed over mutual
// TLS. With one that has expired or is not yet valid, the node proves possession of its
// key instead. A manager that reaches no peer issues itself a short-lived certificate
// from its own log, which lets a swarm restart after all its managers' certificates
// have expired.
func (r *certRenewer) obtainCertificate(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	if r.expired() == nil {
		return r.renew(ctx)
	}
	if root, cert, err := r.files.Load(r.cfg.Now()); err == nil && cert.Valid(r.cfg.Now()) == nil {
		// The clock has been corrected, and the certificate on disk is valid again.
		// Self-issued certificates are never saved.
		r.identity.Replace(root, cert)
		return r.renew(ctx)
	}
	select {
	case <-r.role.started: // a manager must know its own address first
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	m := r.role.manager.Load()
	root, cert, err := r.recoverCertificate(ctx)
	if err == nil || m == nil || model.KindOf(err) == model.Denied {
		return root, cert, err
	}
	root, cert, selfErr := r.selfIssue(ctx, m)
	if selfErr != nil {
		return nil, nil, errors.Join(err, selfErr)
	}
	r.cfg.Log.WarnContext(ctx, "certificate is not valid and no other manager renewed it; using a self-issued certificate for one hour",
		slog.String("node.id", cert.NodeID), slog.Any("error", err))
	r.identity.Replace(root, cert)
	return r.renew(ctx)
}

// selfIssue returns a certificate from m's own log. That log may end before a rotation that the
// node has seen complete, so its root is not taken for granted.
func (r *certRenewer) selfIssue(ctx context.Context, m *manager.Manager) (*ca.Root, *ca.Certificate, error) {
	root, cert, err := m.SelfIssue(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, rejected := r.identity.Trusting(root); rejected != nil {
		root = r.identity.Root()
		cert, err = cert.Under(root)
	}
	return root, cert, err
}

// renew requests a new certificate using the current one. A manager prefers to ask a
// peer, which only accepts the request if their clocks roughly agree. Otherwise a
// leader with a slow clock would issue itself a certificate that its peers consider
// expired.
func (r *certRenewer) renew(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	key, err := r.files.NextKey()
	if err != nil {
		return nil, nil, err // do not request a certificate for a key that cannot be saved
	}
	j := r.conn.joiner()
	if addr := r.role.addr.Load(); addr != nil && r.role.manager.Load() != nil {
		if others := r.conn.otherPeers(*addr); len(others) > 0 {
			j.Managers = client.NewManagers(others...)
		}
	}
	return j.Renew(ctx, r.identity, key)
}

// expired returns an error if the certificate has expired or is not yet valid.
func (r *certRenewer) expired() error { return r.identity.Certificate().Valid(r.cfg.Now()) }

// recoverCertificate asks the other managers to replace an invalid certificate.
func (r *certRenewer) recoverCertificate(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	own := ""
	if addr := r.role.addr.Load(); addr != nil {
		own = *addr
	}
	others := r.conn.otherManagers(own)()
	if len(others) == 0 {
		return nil, nil, model.Errorf(model.Unavailable, "%w; there is no other manager to ask for a new one", r.expired())
	}
	j := r.conn.joiner()
	j.Managers = client.NewManagers(others...)
	root, cert, err := j.Recover(ctx, r.identity, r.identity.Certificate().Key())
	if model.KindOf(err) == model.Denied {
		// The managers may have issued a newer certificate that this node never saved.
		if asked, ok := r.files.PendingKey(); ok {
			if root, cert, retryErr := j.Recover(ctx, r.identity, asked); retryErr == nil {
				return root, cert, nil
			}
		}
	}
	if err != nil {
		return nil, nil, errors.Join(err, r.expired()) // err comes first so that it determines the kind
	}
	return root, cert, nil
}

// trust adopts a root bundle sent by a manager, if it belongs to this swarm.
func (r *certRenewer) trust(bundle []byte) {
	changed, err := r.identity.Trust(r.files, bundle)
	switch {
	case diskFull(err):
		r.cfg.Log.Error("cannot save the new root certificate: the disk of the state directory is full; free some space", slog.String("dir", r.dir.path), slog.Any("error", err))
	case err != nil:
		r.cfg.Log.Warn("rejected the root certificate sent by a manager", slog.Any("error", err))
	case changed:
		r.cfg.Log.Info("adopted the swarm's new root certificate", slog.String("digest", ca.HashOf(bundle)))
	}
}

// followRoot looks up the current root whenever a manager presents a certificate from
// an unknown one. That happens if the node was offline during a root rotation.
func (r *certRenewer) followRoot(ctx context.Context) {
	for {
		select {
		case <-r.conn.unknownRoot:
		case <-ctx.Done():
			return
		}
		next, err := r.conn.joiner().FollowRoot(ctx, r.identity)
		switch {
		case err == nil:
			r.trust(next.Root().PEM())
		case ctx.Err() == nil:
			r.cfg.Log.WarnContext(ctx, "a manager's certificate is signed by an unknown root, and no verifiable new root was found", slog.Any("error", err))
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
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		select {
		case c.unknownRoot <- struct{}{}:
		default:
		}
	}
	return conn, info, err
}

// Clone returns c, which is immutable.
func (c rootWatchingCreds) Clone() credentials.TransportCredentials { return c }
