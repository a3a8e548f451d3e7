package model

import "skep/api"

// RedactSecret returns secret without its data.
func RedactSecret(secret *api.Secret) *api.Secret {
	if secret.GetSpec() == nil {
		return secret
	}
	secret = Shallow(secret)
	secret.Spec = Shallow(secret.Spec)
	secret.Spec.Data = nil
	return secret
}

// RedactCluster returns c without private, gossip or unlock keys. Join tokens are kept. Fields
// are allowlisted so that new ones stay hidden by default.
func RedactCluster(c *api.Cluster) *api.Cluster {
	return &api.Cluster{
		Id:                      c.GetId(),
		Meta:                    c.GetMeta(),
		Spec:                    redactClusterSpec(c.GetSpec()),
		RootCa:                  redactRoot(c.GetRootCa()),
		BlacklistedCertificates: c.GetBlacklistedCertificates(),
		DefaultAddressPool:      c.GetDefaultAddressPool(),
		SubnetSize:              c.GetSubnetSize(),
		VXLANUDPPort:            c.GetVXLANUDPPort(),
	}
}

func redactClusterSpec(spec *api.ClusterSpec) *api.ClusterSpec {
	config := spec.GetCaConfig()
	if len(config.GetSigningCaCert())+len(config.GetSigningCaKey()) == 0 {
		return spec
	}
	spec = Shallow(spec)
	spec.CaConfig = Shallow(config)
	spec.CaConfig.SigningCaCert, spec.CaConfig.SigningCaKey = nil, nil
	return spec
}

func redactRoot(root *api.RootCA) *api.RootCA {
	if root == nil {
		return nil
	}
	root = Shallow(root)
	root.CaKey = nil
	if root.RootRotation != nil {
		root.RootRotation = Shallow(root.RootRotation)
		root.RootRotation.CaKey = nil
	}
	return root
}

// RedactService returns svc without registry credentials. It copies svc only if there are any.
func RedactService(svc *api.Service) *api.Service {
	if !hasCredentials(svc.GetSpec().GetTask()) && !hasCredentials(svc.GetPreviousSpec().GetTask()) {
		return svc
	}
	svc = Shallow(svc)
	svc.Spec, svc.PreviousSpec = redactServiceSpec(svc.Spec), redactServiceSpec(svc.PreviousSpec)
	return svc
}

// RedactTask returns t without registry credentials.
func RedactTask(t *api.Task) *api.Task {
	if !hasCredentials(t.GetSpec()) {
		return t
	}
	t = Shallow(t)
	t.Spec = withoutPull(t.Spec)
	return t
}

func hasCredentials(spec *api.TaskSpec) bool { return spec.GetContainer().GetPullOptions() != nil }

func redactServiceSpec(spec *api.ServiceSpec) *api.ServiceSpec {
	if !hasCredentials(spec.GetTask()) {
		return spec
	}
	spec = Shallow(spec)
	spec.Task = withoutPull(spec.Task)
	return spec
}
