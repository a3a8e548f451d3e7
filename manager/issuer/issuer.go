package issuer

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"time"

	"skep/api"
	"skep/ca"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Config configures an Issuer.
type Config struct {
	// ClusterID is the ID of the cluster object. Required.
	ClusterID string
	// Now is the wall clock of certificates; nil is time.Now.
	Now func() time.Time
	// External is the client for external CAs. If nil, they are not used.
	External External
}

// External is implemented by ca.External.
type External interface {
	Sign(ctx context.Context, urls []string, root *ca.Root, request []byte, subject ca.Subject) ([]byte, error)
}

// Issuer signs node certificates. It is safe for concurrent use.
type Issuer struct {
	cfg   Config
	slots chan struct{} // semaphore for local signing

	mu     sync.Mutex
	cached *signingConfig
}

// signingConfig is the parsed CA configuration. Store objects are immutable, so it stays
// valid while the source and config pointers are unchanged.
type signingConfig struct {
	source *api.RootCA
	config *api.CAConfig

	root         *ca.Root
	signer       *ca.Signer // nil without a key
	urls         []string   // of external CAs that sign for root
	intermediate []byte     // appended during a root rotation
}

// New returns an issuer.
func New(cfg Config) *Issuer {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Issuer{cfg: cfg, slots: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

// Loop returns the loop over node IDs.
func (i *Issuer) Loop() loop.Loop[string] {
	return loop.Loop[string]{
		Name: "issuer",
		Keys: func(c store.Change, dirty func(string)) {
			if node, ok := c.New.(*api.Node); ok && needsSigning(node) {
				dirty(node.GetId())
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for node := range s.Nodes.All() {
				if needsSigning(node) {
					dirty(node.GetId())
				}
			}
		},
		Plan: i.plan,
	}
}

func (i *Issuer) plan(_ *loop.Env, s *store.Snapshot, keys []string, out *loop.Plan[string]) {
	for _, id := range keys {
		if node, ok := s.Nodes.Get(id); ok && needsSigning(node) {
			out.Effect(signature{issuer: i, nodeID: id})
		}
	}
}

func needsSigning(n *api.Node) bool {
	switch n.GetCertificate().GetStatus().GetState() {
	case api.IssuanceStatus_PENDING:
		return n.GetSpec().GetMembership() == api.NodeSpec_ACCEPTED
	case api.IssuanceStatus_RENEW:
		return true
	default:
		return false
	}
}

// signature is the effect that signs the certificate of one node.
type signature struct {
	issuer *Issuer
	nodeID string
}

// Key allows one signature at a time per node.
func (e signature) Key() (on, what string) { return "sign/" + e.nodeID, "" }

// Do signs the node's current request, if it still has one.
func (e signature) Do(ctx context.Context, s *store.Store) error {
	// The request may not be committed yet. That is safe, because the result is later in the
	// log and cannot become visible first.
	head := s.Proposed()
	node, ok := head.Nodes.Get(e.nodeID)
	if !ok || !needsSigning(node) {
		return nil
	}
	cluster, ok := head.Clusters.Get(e.issuer.cfg.ClusterID)
	if !ok {
		return model.Errorf(model.Unavailable, "sign the certificate of node %s: there is no cluster object yet", e.nodeID)
	}
	signed, err := e.issuer.sign(ctx, cluster, node)
	if err != nil {
		return err
	}
	return s.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Nodes.Get(e.nodeID)
		if !ok || !needsSigning(now) || !sameRequest(now, node) {
			return nil // superseded; the new request is signed separately
		}
		next := model.Shallow(now)
		next.Certificate = signed
		return tx.Update(next)
	})
}

func sameRequest(a, b *api.Node) bool {
	return a.GetRole() == b.GetRole() && bytes.Equal(a.GetCertificate().GetCsr(), b.GetCertificate().GetCsr())
}

// sign returns the node's certificate in state ISSUED or FAILED. Errors are retryable.
func (i *Issuer) sign(ctx context.Context, cluster *api.Cluster, node *api.Node) (*api.Certificate, error) {
	cert := model.Shallow(node.GetCertificate())
	cert.Role = node.GetRole()
	subject := ca.Subject{NodeID: node.GetId(), Org: cluster.GetId(), Role: node.GetRole()}
	chain, err := i.chain(ctx, cluster, cert.GetCsr(), subject, cluster.GetSpec().GetCaConfig().GetNodeCertExpiry().AsDuration())
	switch {
	case err == nil:
		cert.Certificate, cert.Status = chain, &api.IssuanceStatus{State: api.IssuanceStatus_ISSUED}
	case model.KindOf(err) == model.Invalid:
		cert.Status = &api.IssuanceStatus{State: api.IssuanceStatus_FAILED, Err: err.Error()}
	default:
		return nil, err
	}
	return cert, nil
}

// chain returns a signed PEM certificate, followed by the cross-signed intermediate during
// a root rotation. An Invalid error means that the request was rejected.
func (i *Issuer) chain(ctx context.Context, cluster *api.Cluster, csr []byte, subject ca.Subject, lifetime time.Duration) ([]byte, error) {
	sc, err := i.currentSigning(cluster)
	if err != nil {
		return nil, err
	}
	var chain []byte
	if len(sc.urls) > 0 && i.cfg.External != nil {
		if err := ca.CheckRequest(csr); err != nil {
			return nil, err
		}
		chain, err = i.cfg.External.Sign(ctx, sc.urls, sc.root, csr, subject)
	} else {
		chain, err = i.local(ctx, sc, csr, subject, lifetime)
	}
	if err != nil {
		return nil, err
	}
	return append(bytes.TrimRight(chain, "\n"), append([]byte("\n"), sc.intermediate...)...), nil
}

// local signs with the key that the cluster object holds.
func (i *Issuer) local(ctx context.Context, sc *signingConfig, csr []byte, subject ca.Subject, lifetime time.Duration) ([]byte, error) {
	if sc.signer == nil {
		return nil, model.Errorf(model.Precondition, "sign the certificate of node %s: the root CA has no key and no external CA is configured: set ca_config.external_cas", subject.NodeID)
	}
	select {
	case i.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-i.slots }()
	return sc.signer.Sign(csr, subject, i.cfg.Now(), lifetime)
}

// currentSigning returns the signing configuration. During a rotation it uses the new root.
func (i *Issuer) currentSigning(cluster *api.Cluster) (*signingConfig, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	source, config := cluster.GetRootCa(), cluster.GetSpec().GetCaConfig()
	if i.cached != nil && i.cached.source == source && i.cached.config == config {
		return i.cached, nil
	}
	sc := &signingConfig{source: source, config: config}
	cert, key := source.GetCaCert(), source.GetCaKey()
	rotation := source.GetRootRotation()
	if rotation != nil {
		cert, key, sc.intermediate = rotation.GetCaCert(), rotation.GetCaKey(), rotation.GetCrossSignedCaCert()
	}
	sc.urls = ca.ExternalURLs(config.GetExternalCas(), cert, rotation == nil)
	var err error
	if sc.root, err = ca.ParseRoot(cert, i.cfg.Now()); err != nil {
		return nil, err
	}
	if len(key) > 0 {
		if sc.signer, err = ca.NewSigner(sc.root, key); err != nil {
			return nil, err
		}
	}
	i.cached = sc
	return sc, nil
}
