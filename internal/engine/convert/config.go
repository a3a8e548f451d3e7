package convert

import (
	"os"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
)

// Config returns the Docker form of a config.
func Config(c *api.Config) swarm.Config {
	spec := c.GetSpec()
	return swarm.Config{ID: c.GetId(), Meta: meta(c.GetMeta()), Spec: swarm.ConfigSpec{
		Annotations: annotations(spec.GetAnnotations()),
		Data:        spec.GetData(),
		Templating:  driver(spec.GetTemplating()),
	}}
}

// ParseConfigSpec converts a config spec.
func ParseConfigSpec(s swarm.ConfigSpec) *api.ConfigSpec {
	return &api.ConfigSpec{Annotations: parseAnnotations(s.Annotations), Data: s.Data, Templating: parseDriver(s.Templating)}
}

func configReference(r *api.ConfigReference) *swarm.ConfigReference {
	out := &swarm.ConfigReference{ConfigID: r.ConfigId, ConfigName: r.ConfigName}
	if f := r.GetFile(); f != nil {
		out.File = &swarm.ConfigReferenceFileTarget{Name: f.Name, UID: f.Uid, GID: f.Gid, Mode: os.FileMode(f.Mode)}
	}
	if r.GetRuntime() != nil {
		out.Runtime = &swarm.ConfigReferenceRuntimeTarget{}
	}
	return out
}

func (p *parser) configReference(r *swarm.ConfigReference) *api.ConfigReference {
	out := &api.ConfigReference{ConfigId: r.ConfigID, ConfigName: r.ConfigName}
	switch f := r.File; {
	case (f == nil) == (r.Runtime == nil):
		p.fail("invalid reference to config %.80q: set either File or Runtime", r.ConfigName)
	case f != nil:
		out.Target = &api.ConfigReference_File{File: &api.FileTarget{Name: f.Name, Uid: f.UID, Gid: f.GID, Mode: uint32(f.Mode)}}
	default:
		out.Target = &api.ConfigReference_Runtime{Runtime: &api.RuntimeTarget{}}
	}
	return out
}
