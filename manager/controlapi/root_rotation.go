package controlapi

import (
	"bytes"
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/ca"
	"skep/model"
)

// ExternalCA is the subset of ca.External that this package uses.
type ExternalCA interface {
	// Probe returns nil when an external CA can be reached at a URL.
	Probe(ctx context.Context, url string, roots ...*ca.Root) error
	// CrossSign returns next's certificate as an intermediate signed by old.
	CrossSign(ctx context.Context, urls []string, old, next *ca.Root, nextKeyPEM []byte) ([]byte, error)
}

// planRoot returns the RootCA that results from applying spec to c. The root only
// changes if spec has a signing certificate or a new force_rotate value:
//
//   - The current root's certificate cancels a rotation in progress and may supply that
//     root's key. Outside a rotation it may also remove the key.
//   - The certificate of the rotation's target replaces or removes the target's key.
//   - Any other certificate, or a generated one if spec has none, starts a rotation.
//     The current root cross-signs it, so that nodes trust the certificates it issues.
//
// Clients cannot read keys back, so a certificate without a key only removes the stored
// key if an external CA signs for it. The resulting root must have a key or a reachable
// external CA. Errors in spec have kind Invalid.
func (s *Server) planRoot(ctx context.Context, c *api.Cluster, spec *api.ClusterSpec) (*api.RootCA, error) {
	before, after, root := c.GetSpec().GetCaConfig(), spec.GetCaConfig(), c.GetRootCa()
	changed := !proto.Equal(&api.CAConfig{ExternalCas: before.GetExternalCas()}, &api.CAConfig{ExternalCas: after.GetExternalCas()})
	if changed {
		if err := checkExternalCAs(after.GetExternalCas()); err != nil {
			return nil, err
		}
	}
	cert, key := bytes.TrimSpace(after.GetSigningCaCert()), bytes.TrimSpace(after.GetSigningCaKey())
	if len(cert)+len(key) == 0 && after.GetForceRotate() == root.GetLastForcedRotation() {
		if changed {
			return root, s.checkSigners(ctx, after, root)
		}
		return root, nil
	}
	var next *ca.Root
	var err error
	if len(cert)+len(key) > 0 {
		if next, err = ca.ParseSigningRoot(cert, key, s.now()); err != nil {
			return nil, err
		}
	}
	current, err := ca.ParseRoot(root.GetCaCert(), s.now())
	if err != nil {
		return nil, model.Errorf(model.Internal, "the swarm's root CA is unusable: %w", err)
	}
	if next == nil {
		if next, key, err = ca.NewRoot(s.now()); err != nil {
			return nil, err
		}
	}
	planned, rotation := &api.RootCA{}, root.GetRootRotation()
	if root != nil {
		planned = model.Shallow(root)
	}
	planned.LastForcedRotation = after.GetForceRotate()
	switch {
	case ca.SameCertificate(next.PEM(), root.GetCaCert()):
		planned.RootRotation = nil
		planned.CaKey = key
		if urls := ca.ExternalURLs(after.GetExternalCas(), root.GetCaCert(), true); len(key) == 0 && (rotation != nil || len(urls) == 0) {
			planned.CaKey = root.GetCaKey()
		}
	case rotation != nil && ca.SameCertificate(next.PEM(), rotation.GetCaCert()):
		planned.RootRotation = model.Shallow(rotation)
		planned.RootRotation.CaKey = key
		if urls := ca.ExternalURLs(after.GetExternalCas(), rotation.GetCaCert(), false); len(key) == 0 && len(urls) == 0 {
			planned.RootRotation.CaKey = rotation.GetCaKey()
		}
	case next.SharesKey(current):
		return nil, model.Errorf(model.Invalid, "signing CA: it has the same key as the current root: rotating to it would not improve security; use a different key")
	default:
		cross, err := s.crossSign(ctx, after, root, current, next, key)
		if err != nil {
			return nil, err
		}
		planned.RootRotation = &api.RootRotation{CaCert: next.PEM(), CaKey: key, CrossSignedCaCert: cross}
	}
	return planned, s.checkSigners(ctx, after, planned)
}

// crossSign signs next with the current root, using its key or its external CA.
func (s *Server) crossSign(ctx context.Context, config *api.CAConfig, root *api.RootCA, current, next *ca.Root, nextKey []byte) ([]byte, error) {
	if len(root.GetCaKey()) > 0 {
		signer, err := ca.NewSigner(current, root.GetCaKey())
		if err != nil {
			return nil, model.Errorf(model.Internal, "the swarm's root CA is unusable: %w", err)
		}
		return signer.CrossSign(next)
	}
	if len(nextKey) == 0 {
		return nil, model.Errorf(model.Invalid, "signing CA: rotating from one external CA to a different external CA is not supported: the swarm has neither key; rotate to a generated root first, with force_rotate")
	}
	urls := ca.ExternalURLs(config.GetExternalCas(), root.GetCaCert(), true)
	if len(urls) == 0 {
		return nil, model.Errorf(model.Invalid, "ca_config.external_cas lacks the external CA of the current root, which must cross-sign the new one: keep it in the list until the rotation completes")
	}
	if s.external == nil {
		return nil, noExternal()
	}
	return s.external.CrossSign(ctx, urls, current, next, nextKey)
}

// checkSigners verifies that certificates can be issued for root or, during a rotation,
// for its target.
func (s *Server) checkSigners(ctx context.Context, config *api.CAConfig, root *api.RootCA) error {
	if rotation := root.GetRootRotation(); rotation != nil {
		if len(rotation.GetCaKey()) > 0 {
			return nil
		}
		return s.probeExternalCAs(ctx, config, rotation.GetCaCert(), false)
	}
	if len(root.GetCaKey()) > 0 {
		return nil
	}
	return s.probeExternalCAs(ctx, config, root.GetCaCert(), true)
}

// probeExternalCAs verifies that an external CA for the PEM root cert is reachable.
func (s *Server) probeExternalCAs(ctx context.Context, config *api.CAConfig, cert []byte, own bool) error {
	urls := ca.ExternalURLs(config.GetExternalCas(), cert, own)
	if len(urls) == 0 {
		return model.Errorf(model.Invalid, "the swarm has no key for the root and no external CA in ca_config.external_cas signs for it: no node could join or renew; supply the key, or an external CA with the root as ca_cert")
	}
	if s.external == nil {
		return noExternal()
	}
	root, err := ca.ParseRoot(cert, s.now())
	if err != nil {
		return err
	}
	var errs []error
	for _, url := range urls {
		err := s.external.Probe(ctx, url, root)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return model.Errorf(model.Invalid, "no external CA for the root can be reached, so no node could join or renew; start one, or give the right URL: %w", errors.Join(errs...))
}

func noExternal() error {
	return model.Errorf(model.Unimplemented, "this manager does not support external CAs; omit external_cas and supply the root's key")
}

func checkExternalCAs(cas []*api.ExternalCA) error {
	for i, c := range cas {
		if c.GetProtocol() != api.ExternalCA_CFSSL {
			return model.Errorf(model.Invalid, "ca_config.external_cas.%d has protocol %d: it is not supported; use CFSSL", i, c.GetProtocol())
		}
		if err := ca.CheckExternalURL(c.GetUrl()); err != nil {
			return model.Errorf(model.Invalid, "ca_config.external_cas.%d: %w", i, err)
		}
		if cert := c.GetCaCert(); len(cert) > 0 && !ca.SameCertificate(cert, cert) {
			return model.Errorf(model.Invalid, "ca_config.external_cas.%d: ca_cert is not a PEM certificate; supply the root that the CA signs with, or omit it for the swarm's current root", i)
		}
	}
	return nil
}
