package convert

import (
	"os"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
)

// Secret returns the Docker form of a secret, without its data.
func Secret(s *api.Secret) swarm.Secret {
	spec := s.GetSpec()
	return swarm.Secret{ID: s.GetId(), Meta: meta(s.GetMeta()), Spec: swarm.SecretSpec{
		Annotations: annotations(spec.GetAnnotations()),
		Driver:      driver(spec.GetDriver()),
		Templating:  driver(spec.GetTemplating()),
	}}
}

// ParseSecretSpec converts a secret spec.
func ParseSecretSpec(s swarm.SecretSpec) *api.SecretSpec {
	return &api.SecretSpec{Annotations: parseAnnotations(s.Annotations), Data: s.Data, Driver: parseDriver(s.Driver), Templating: parseDriver(s.Templating)}
}

func secretReference(r *api.SecretReference) *swarm.SecretReference {
	out := &swarm.SecretReference{SecretID: r.SecretId, SecretName: r.SecretName}
	if f := r.GetFile(); f != nil {
		out.File = &swarm.SecretReferenceFileTarget{Name: f.Name, UID: f.Uid, GID: f.Gid, Mode: os.FileMode(f.Mode)}
	}
	return out
}

func parseSecretReference(r *swarm.SecretReference) *api.SecretReference {
	out := &api.SecretReference{SecretId: r.SecretID, SecretName: r.SecretName}
	if f := r.File; f != nil {
		out.Target = &api.SecretReference_File{File: &api.FileTarget{Name: f.Name, Uid: f.UID, Gid: f.GID, Mode: uint32(f.Mode)}}
	}
	return out
}
