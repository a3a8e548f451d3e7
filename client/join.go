package client

import (
	"bytes"
	"context"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/model"
)

const (
	attempts     = 5
	attemptPause = 2 * time.Second
	// callTimeout is generous because retrying against a busy manager only adds handshakes. A
	// dead manager hits dialTimeout much sooner.
	callTimeout = 20 * time.Second
	// maxResponse limits responses, since the first comes from an unauthenticated peer.
	maxResponse = 1 << 20
	// supersededAfter is how long the status may show a different CSR before giving up.
	supersededAfter = 5 * time.Second
)

// Joiner requests roots and certificates from managers.
type Joiner struct {
	// Managers lists the managers to try. Required.
	Managers *Managers
	// Version is this node's version. It distinguishes Skep nodes from Docker Engines.
	Version string
	// Now is the wall clock; nil is time.Now.
	Now func() time.Time
	// Dial makes connections; nil is TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Log, if set, receives a warning for each failed attempt.
	Log *slog.Logger
}

// Join calls DownloadRoot and then RequestCertificate.
func (j *Joiner) Join(ctx context.Context, token ca.Token, availability api.NodeSpec_Availability) (*ca.Root, *ca.Certificate, error) {
	root, err := j.DownloadRoot(ctx, token.Digest)
	if err != nil {
		return nil, nil, err
	}
	cert, err := j.RequestCertificate(ctx, root, token, availability)
	return root, cert, err
}

// DownloadRoot fetches the root bundle over an unverified connection and checks it against
// the digest from a join token.
func (j *Joiner) DownloadRoot(ctx context.Context, digest string) (*ca.Root, error) {
	var root *ca.Root
	err := j.download(ctx, "download the root certificate", func(bundle []byte) (err error) {
		got := ca.DigestOf(bundle)
		if subtle.ConstantTimeCompare([]byte(got), []byte(digest)) != 1 {
			return model.Errorf(model.Denied,
				"remote CA does not match fingerprint: the manager's root is %s, but the join token is for %s: the token belongs to another swarm or predates a CA rotation; get a new join token", got, digest)
		}
		root, err = ca.ParseRoot(bundle, j.now())
		return err
	})
	return root, err
}

// download fetches the root bundle over an unverified connection. f must verify it.
func (j *Joiner) download(ctx context.Context, what string, f func(bundle []byte) error) error {
	return j.try(ctx, what, func() credentials.TransportCredentials { return ca.JoinCredentials(nil, j.Now) },
		func(ctx context.Context, m Clients) error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			resp, err := m.CA.GetRootCACertificate(ctx, &api.GetRootCACertificateRequest{})
			if err != nil {
				return err
			}
			return f(resp.GetCertificate())
		})
}

// RequestCertificate asks for the certificate of a new node and waits for it.
func (j *Joiner) RequestCertificate(ctx context.Context, root *ca.Root, token ca.Token, availability api.NodeSpec_Availability) (*ca.Certificate, error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	return j.request(ctx, root, key, func() credentials.TransportCredentials { return ca.JoinCredentials(root, j.Now) }, "",
		j.issue(&api.IssueNodeCertificateRequest{Token: token.Reveal(), Availability: availability}))
}

// Renew requests a certificate for key and waits for it. The managers choose the role. If
// they have a new root that verifies the node's current certificate, that root is returned.
func (j *Joiner) Renew(ctx context.Context, identity *ca.Identity, key ca.Key) (*ca.Root, *ca.Certificate, error) {
	return j.withRootUpdate(ctx, identity, func(identity *ca.Identity) (*ca.Certificate, error) {
		return j.request(ctx, identity.Root(), key, func() credentials.TransportCredentials { return identity.ClientCredentials(ca.CAName) }, identity.NodeID(),
			j.issue(&api.IssueNodeCertificateRequest{}))
	})
}

// Recover replaces an expired certificate, up to 90 days after its expiry. key must be the
// key of the last certificate issued to the node; it proves the node's identity and is
// reused. If that certificate is still valid, it is returned. A new root is handled as in
// Renew.
func (j *Joiner) Recover(ctx context.Context, identity *ca.Identity, key ca.Key) (*ca.Root, *ca.Certificate, error) {
	return j.withRootUpdate(ctx, identity, func(identity *ca.Identity) (*ca.Certificate, error) {
		root := identity.Root()
		return j.request(ctx, root, key, func() credentials.TransportCredentials { return ca.JoinCredentials(root, j.Now) }, identity.NodeID(),
			func(ctx context.Context, m Clients, csr []byte) (issueResult, error) {
				resp, err := m.Recovery.Renew(ctx, &skep.RecoveryRequest{NodeId: identity.NodeID(), Csr: csr})
				return issueResult{nodeID: resp.GetNodeId(), chain: resp.GetCertificate()}, err
			})
	})
}

// withRootUpdate calls request. If that fails because of an unknown root, it retries once
// after FollowRoot.
func (j *Joiner) withRootUpdate(ctx context.Context, identity *ca.Identity, request func(*ca.Identity) (*ca.Certificate, error)) (*ca.Root, *ca.Certificate, error) {
	root := identity.Root()
	cert, err := request(identity)
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); !ok {
		return root, cert, err
	}
	next, downloadErr := j.FollowRoot(ctx, identity)
	if downloadErr != nil {
		return nil, nil, errors.Join(err, downloadErr)
	}
	if cert, err = request(next); err != nil {
		return nil, nil, err
	}
	return next.Root(), cert, nil
}

// FollowRoot downloads the managers' current root and returns a copy of identity that
// trusts it. It returns Denied for a root that ca.Identity.Trusting rejects.
func (j *Joiner) FollowRoot(ctx context.Context, identity *ca.Identity) (*ca.Identity, error) {
	var next *ca.Identity
	err := j.download(ctx, "download the new root certificate", func(bundle []byte) error {
		root, err := ca.ParseRoot(bundle, j.now())
		if err != nil {
			return err
		}
		next, err = identity.Trusting(root)
		return err
	})
	return next, err
}

// issueResult is the response to a CSR. chain is empty while signing is pending.
type issueResult struct {
	nodeID string
	chain  []byte
}

// issue returns a function that submits a CSR to NodeCA.
func (j *Joiner) issue(r *api.IssueNodeCertificateRequest) func(context.Context, Clients, []byte) (issueResult, error) {
	return func(ctx context.Context, m Clients, csr []byte) (issueResult, error) {
		r.Csr = csr
		resp, err := m.NodeCA.IssueNodeCertificate(metadata.AppendToOutgoingContext(ctx, ca.VersionMetadata, j.Version), r)
		return issueResult{nodeID: resp.GetNodeId()}, err
	}
}

// request submits a CSR once and waits for the certificate, switching managers on failure.
// If nodeID is set, the certificate must be for that node.
func (j *Joiner) request(ctx context.Context, root *ca.Root, key ca.Key, secure func() credentials.TransportCredentials, nodeID string,
	request func(ctx context.Context, m Clients, csr []byte) (issueResult, error),
) (*ca.Certificate, error) {
	csr, err := key.Request()
	if err != nil {
		return nil, err
	}
	var result issueResult
	var cert *ca.Certificate
	err = j.try(ctx, "request a certificate", secure, func(ctx context.Context, m Clients) error {
		if result.nodeID == "" {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			var err error
			if result, err = request(call, m, csr); err != nil {
				return err
			}
		}
		issued, chain := result.nodeID, result.chain
		if issued == "" || nodeID != "" && issued != nodeID {
			return model.Errorf(model.Denied, "the manager returned a certificate for node %q instead of node %q", issued, nodeID)
		}
		var err error
		if len(chain) == 0 {
			if chain, err = await(ctx, m, issued, csr); err != nil {
				return err
			}
		}
		if cert, err = ca.NewCertificate(root, chain, key); err != nil {
			return err
		}
		if cert.NodeID != issued {
			return model.Errorf(model.Denied, "the certificate is for node %q instead of node %q", cert.NodeID, issued)
		}
		if err := cert.Valid(j.now()); err != nil {
			return fmt.Errorf("the clocks of the manager and of this machine differ: %w", err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return cert, nil
}

// await long-polls for the chain issued for csr.
func await(ctx context.Context, m Clients, nodeID string, csr []byte) ([]byte, error) {
	var other time.Time // when the status first showed a different CSR
	for {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		resp, err := m.NodeCA.NodeCertificateStatus(call, &api.NodeCertificateStatusRequest{NodeId: nodeID})
		cancel()
		switch {
		case err != nil && status.Code(err) == codes.DeadlineExceeded && ctx.Err() == nil:
			continue
		case err != nil:
			return nil, err
		}
		switch resp.GetStatus().GetState() {
		case api.IssuanceStatus_ISSUED, api.IssuanceStatus_ROTATE:
			if bytes.Equal(resp.GetCertificate().GetCsr(), csr) {
				return resp.GetCertificate().GetCertificate(), nil
			}
		case api.IssuanceStatus_FAILED:
			return nil, model.Errorf(model.Invalid, "the manager refused to sign: %s", resp.GetStatus().GetErr())
		default:
		}
		// The status is for another CSR: either ours is not applied yet, or it was replaced.
		if other.IsZero() {
			other = time.Now()
		}
		if time.Since(other) >= supersededAfter {
			return nil, model.Errorf(model.Precondition, "the request was superseded by another for node %s: if this repeats, two nodes use copies of one state directory; stop one of them", nodeID)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// try calls f with one manager after another until it succeeds, fails permanently or runs
// out of attempts.
func (j *Joiner) try(ctx context.Context, what string, secure func() credentials.TransportCredentials, f func(context.Context, Clients) error) error {
	var tried []string
	for attempt := 1; ; attempt++ {
		addr, ok := j.Managers.Pick(rand.Float64(), tried...)
		if !ok {
			return model.Errorf(model.Invalid, "%s: no manager address is known: set --join-addr", what)
		}
		tried = append(tried, addr)
		err := j.attempt(ctx, addr, secure(), f)
		if err == nil {
			j.Managers.Succeeded(addr)
			return nil
		}
		err = fmt.Errorf("%s from the manager at %s: %w", what, addr, err)
		if !retryable(err) || ctx.Err() != nil {
			return err
		}
		j.Managers.Failed(addr)
		if attempt == attempts {
			return err
		}
		if j.Log != nil {
			j.Log.WarnContext(ctx, "request to manager failed, retrying", slog.Any("error", err), slog.Int("attempt", attempt))
		}
		select {
		case <-time.After(attemptPause):
		case <-ctx.Done():
			return err
		}
	}
}

func (j *Joiner) attempt(ctx context.Context, addr string, secure credentials.TransportCredentials, f func(context.Context, Clients) error) error {
	handshake := recordHandshakes(secure)
	options := []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse))}
	if j.Dial != nil {
		options = append(options, grpc.WithContextDialer(j.Dial))
	}
	conn, err := Dial(addr, handshake, options...)
	if err != nil {
		return model.Errorf(model.Invalid, "%w", err)
	}
	err = f(ctx, New(conn))
	if status.Code(err) == codes.Unavailable && handshake.err() != nil {
		err = handshake.err()
	}
	return errors.Join(fromStatus(err), conn.Close())
}

// fromStatus converts a gRPC status to a model error.
func fromStatus(err error) error {
	st, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	switch st.Code() {
	case codes.InvalidArgument:
		return model.Errorf(model.Invalid, "%s", st.Message())
	case codes.FailedPrecondition:
		return model.Errorf(model.Precondition, "%s", st.Message())
	case codes.PermissionDenied:
		return model.Errorf(model.Denied, "%s", st.Message())
	case codes.NotFound:
		return model.Errorf(model.NotFound, "%s", st.Message())
	case codes.Unimplemented:
		return model.Errorf(model.Unimplemented, "%s: check that the address belongs to a swarm manager", st.Message())
	case codes.Unavailable, codes.DeadlineExceeded, codes.Aborted:
		return model.Errorf(model.Unavailable, "%s: check the address, and that the manager is running and reachable", st.Message())
	default:
		return model.Errorf(model.Internal, "%s", st.Message())
	}
}

func retryable(err error) bool {
	switch model.KindOf(err) {
	case model.Invalid, model.Precondition, model.Denied, model.NotFound, model.Unimplemented:
		return false
	default:
		return true
	}
}

func (j *Joiner) now() time.Time {
	if j.Now != nil {
		return j.Now()
	}
	return time.Now()
}
