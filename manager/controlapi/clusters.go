package controlapi

import (
	"context"
	"slices"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// GetCluster returns the cluster without its keys.
func (s *Server) GetCluster(_ context.Context, r *api.GetClusterRequest) (*api.GetClusterResponse, error) {
	head := s.store.Read()
	c, err := find[*api.Cluster](head, r.GetClusterId())
	if err != nil {
		return nil, err
	}
	return &api.GetClusterResponse{Cluster: clusterResponse(head, c)}, nil
}

// ListClusters returns the cluster without its keys, if it matches the filters.
func (s *Server) ListClusters(_ context.Context, r *api.ListClustersRequest) (*api.ListClustersResponse, error) {
	f := r.GetFilters()
	head := s.store.Read()
	clusters := list(named(head.Clusters, f.GetNames()), func(c *api.Cluster) bool {
		a := c.GetSpec().GetAnnotations()
		return matchAll(f, c.GetId(), a.GetName(), a.GetLabels())
	})
	for i, c := range clusters {
		clusters[i] = clusterResponse(head, c)
	}
	return &api.ListClustersResponse{Clusters: clusters}, nil
}

// UpdateCluster replaces the cluster spec and, on request, rotates the join tokens or
// the unlock key. The new spec may start or cancel a root rotation (see planRoot) and
// turn autolock on or off.
func (s *Server) UpdateCluster(ctx context.Context, r *api.UpdateClusterRequest) (*api.UpdateClusterResponse, error) {
	if err := model.CheckCluster(r.GetSpec()); err != nil {
		return nil, err
	}
	spec := model.Shallow(normalizeCAInput(r.GetSpec()))
	spec.Annotations = state.WithStoredPolicy(spec.Annotations)
	// Key generation and calls to external CAs are too slow for a transaction. They run
	// first, against the requested version; any other version is a conflict.
	var root *api.RootCA
	base, ok := s.store.Proposed().Clusters.Get(r.GetClusterId())
	planned := ok && r.GetClusterVersion() != nil && base.GetMeta().GetVersion().GetIndex() == r.GetClusterVersion().GetIndex()
	if planned {
		var err error
		if root, err = s.planRoot(ctx, base, spec); err != nil {
			return nil, err
		}
	}
	c, err := update(ctx, s, r.GetClusterId(), r.GetClusterVersion(), func(_ *store.Tx, old *api.Cluster) (*api.Cluster, error) {
		if !planned {
			return nil, model.Errorf(model.Conflict, "update out of sequence: cluster %.80q was changed since it was read; read it again and repeat the change", old.GetId())
		}
		c := model.Shallow(old)
		c.Spec, c.RootCa = pinExternalCAs(withoutSigner(spec), root), root
		if err := lockManagers(c, r.GetRotation().GetManagerUnlockKey()); err != nil {
			return nil, err
		}
		return c, s.rotateTokens(c, r.GetRotation())
	})
	if err != nil {
		return nil, err
	}
	return &api.UpdateClusterResponse{Cluster: clusterResponse(s.store.Read(), c)}, nil
}

// withoutSigner returns spec without the signing certificate and key, which are stored
// in the cluster's RootCA instead.
func withoutSigner(spec *api.ClusterSpec) *api.ClusterSpec {
	config := spec.GetCaConfig()
	if len(config.GetSigningCaCert())+len(config.GetSigningCaKey()) == 0 {
		return spec
	}
	config, spec = model.Shallow(config), model.Shallow(spec)
	config.SigningCaCert, config.SigningCaKey = nil, nil
	spec.CaConfig = config
	return spec
}

// pinExternalCAs sets ca_cert to the current root on external CAs that have none, if a
// rotation is in progress. Otherwise they would later be asked to sign for the new
// root, whose key they do not have.
func pinExternalCAs(spec *api.ClusterSpec, root *api.RootCA) *api.ClusterSpec {
	config := spec.GetCaConfig()
	unpinned := func(c *api.ExternalCA) bool { return len(c.GetCaCert()) == 0 }
	if root.GetRootRotation() == nil || !slices.ContainsFunc(config.GetExternalCas(), unpinned) {
		return spec
	}
	config, spec = model.Shallow(config), model.Shallow(spec)
	config.ExternalCas = slices.Clone(config.ExternalCas)
	for i, c := range config.ExternalCas {
		if unpinned(c) {
			config.ExternalCas[i] = model.Shallow(c)
			config.ExternalCas[i].CaCert = root.GetCaCert()
		}
	}
	spec.CaConfig = config
	return spec
}

// lockManagers creates, rotates or removes the unlock key according to c's spec. It
// modifies c.
func lockManagers(c *api.Cluster, rotate bool) error {
	locked := c.GetSpec().GetEncryptionConfig().GetAutoLockManagers()
	if rotate && !locked {
		return model.Errorf(model.Precondition, "there is no unlock key to rotate: autolock is off; set encryption_config.auto_lock_managers to create one")
	}
	var others []*api.EncryptionKey
	for _, k := range c.GetUnlockKeys() {
		if k.GetSubsystem() != ca.ManagerOU {
			others = append(others, k)
		}
	}
	has := len(others) < len(c.GetUnlockKeys())
	switch {
	case !locked && has:
		c.UnlockKeys = others
	case locked && (!has || rotate):
		key, err := ca.NewUnlockKey()
		if err != nil {
			return err
		}
		c.UnlockKeys = append(others, &api.EncryptionKey{Subsystem: ca.ManagerOU, Key: key.Bytes()})
	}
	return nil
}

// rotateTokens replaces the requested join tokens. It modifies c.
func (s *Server) rotateTokens(c *api.Cluster, rotation *api.KeyRotation) error {
	if !rotation.GetWorkerJoinToken() && !rotation.GetManagerJoinToken() {
		return nil
	}
	root, tokens := &api.RootCA{}, &api.JoinTokens{}
	if c.GetRootCa() != nil {
		root = model.Shallow(c.GetRootCa())
	}
	if root.GetJoinTokens() != nil {
		tokens = model.Shallow(root.GetJoinTokens())
	}
	var err error
	if rotation.GetWorkerJoinToken() {
		if tokens.Worker, err = s.newJoinToken(root.GetCaCert()); err != nil {
			return err
		}
	}
	if rotation.GetManagerJoinToken() {
		if tokens.Manager, err = s.newJoinToken(root.GetCaCert()); err != nil {
			return err
		}
	}
	root.JoinTokens = tokens
	c.RootCa = root
	return nil
}

// clusterResponse returns c with keys redacted, removed nodes listed and defaults
// filled in.
func clusterResponse(head *store.Snapshot, c *api.Cluster) *api.Cluster {
	shown := model.WithRemovedNodes(model.RedactCluster(c), head.ResourcesOf(state.RemovedNodeKind))
	if len(shown.DefaultAddressPool) == 0 {
		shown.DefaultAddressPool = []string{model.DefaultAddressPool}
	}
	if shown.SubnetSize == 0 {
		shown.SubnetSize = model.DefaultSubnetSize
	}
	if shown.VXLANUDPPort == 0 {
		shown.VXLANUDPPort = model.DefaultVXLANPort
	}
	return shown
}
