package compose

import (
	"cmp"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

func (s serviceBuilder) mounts() []mount.Mount {
	var out []mount.Mount
	for _, v := range s.Volumes {
		out = append(out, s.mount(v))
	}
	return out
}

func (s serviceBuilder) mount(v types.ServiceVolumeConfig) mount.Mount {
	key := s.key + ".volumes"
	m := mount.Mount{Type: mount.Type(v.Type), Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly, Consistency: mount.Consistency(v.Consistency)}
	for _, section := range []struct {
		name    string
		invalid bool
	}{
		{"bind", v.Bind != nil && m.Type != mount.TypeBind && m.Type != mount.TypeNamedPipe},
		{"volume", v.Volume != nil && m.Type != mount.TypeVolume},
		{"tmpfs", v.Tmpfs != nil && m.Type != mount.TypeTmpfs},
		{"image", v.Image != nil && m.Type != mount.TypeImage},
	} {
		if section.invalid {
			s.failf(key, "%.200s has type %s, to which %s options do not apply; remove them", v.Target, v.Type, section.name)
		}
	}
	if v.Bind != nil {
		m.BindOptions = &mount.BindOptions{Propagation: mount.Propagation(v.Bind.Propagation)}
	}
	if v.Tmpfs != nil {
		m.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: v.Tmpfs.Size}
	}
	// The short syntax takes one letter and a colon for a drive of Windows.
	drive, _, hasDrive := strings.Cut(v.Target, ":")
	_, namesVolume := s.config.Volumes[drive]
	switch {
	case v.Source == "" && hasDrive && namesVolume:
		s.failf(key, "%.200s is read as a path of Windows; give volume %s a longer name", v.Target, drive)
	case m.Type == mount.TypeTmpfs && v.Source != "":
		s.failf(key, "%.200s has type tmpfs, which takes no source; remove it", v.Target)
	case m.Type == mount.TypeVolume && v.Source == "" && v.Volume != nil:
		s.warnf(s.at(key), "the options of the anonymous volume at %.200s are ignored; give it a source", v.Target)
	case m.Type == mount.TypeVolume && v.Source != "":
		declared := s.volume(v.Source)
		m.Source, m.VolumeOptions = s.scoped(v.Source, declared.Name), s.volumeOptions(v, declared)
	case m.Type == mount.TypeCluster && !strings.HasPrefix(v.Source, "group:"):
		m.Source = s.scoped(v.Source, s.volume(v.Source).Name)
	}
	return m
}

func (s serviceBuilder) volume(name string) types.VolumeConfig {
	declared, ok := s.config.Volumes[name]
	if !ok {
		s.undefined(s.key+".volumes", "volumes", name, maps.Keys(s.config.Volumes))
	}
	return declared
}

// volumeOptions returns what a node needs to create the volume on first use.
func (s serviceBuilder) volumeOptions(v types.ServiceVolumeConfig, declared types.VolumeConfig) *mount.VolumeOptions {
	own := valueOr(v.Volume, types.ServiceVolumeVolume{})
	out := &mount.VolumeOptions{NoCopy: own.NoCopy, Subpath: own.Subpath}
	if !declared.External.External {
		out.Labels = s.labels(declared.Labels)
		if declared.Driver != "" || declared.DriverOpts != nil {
			out.DriverConfig = &mount.Driver{Name: declared.Driver, Options: declared.DriverOpts}
		}
	}
	return out
}

func (s serviceBuilder) secrets() []*swarm.SecretReference {
	var out []*swarm.SecretReference
	for _, r := range s.Secrets {
		out = append(out, &swarm.SecretReference{
			SecretName: s.secretName(r.Source),
			File:       new(fileTarget(types.FileReferenceConfig(r))),
		})
	}
	slices.SortStableFunc(out, func(x, y *swarm.SecretReference) int { return cmp.Compare(x.SecretName, y.SecretName) })
	return out
}

// configs returns the references to configs, and the credential spec, which can be one of them.
func (s serviceBuilder) configs() ([]*swarm.ConfigReference, *swarm.CredentialSpec) {
	var out []*swarm.ConfigReference
	for _, r := range s.Configs {
		out = append(out, &swarm.ConfigReference{
			ConfigName: s.configName(r.Source, "configs"),
			File:       new(swarm.ConfigReferenceFileTarget(fileTarget(types.FileReferenceConfig(r)))),
		})
	}
	var credentials *swarm.CredentialSpec
	if c := swarm.CredentialSpec(s.CredentialSpec); c != (swarm.CredentialSpec{}) {
		if c.Config != "" {
			c.Config = s.configName(c.Config, "credential_spec")
			out = append(out, &swarm.ConfigReference{ConfigName: c.Config, Runtime: &swarm.ConfigReferenceRuntimeTarget{}})
		}
		credentials = &c
	}
	slices.SortStableFunc(out, func(x, y *swarm.ConfigReference) int { return cmp.Compare(x.ConfigName, y.ConfigName) })
	return out, credentials
}

func (s serviceBuilder) secretName(source string) string {
	declared, ok := s.config.Secrets[source]
	if !ok {
		s.undefined(s.key+".secrets", "secrets", source, maps.Keys(s.config.Secrets))
	}
	if declared.External.External {
		s.addExternal(KindSecret, source, declared.Name)
	}
	return s.scoped(source, declared.Name)
}

func (s serviceBuilder) configName(source, usedBy string) string {
	declared, ok := s.config.Configs[source]
	if !ok {
		s.undefined(join(s.key, usedBy), "configs", source, maps.Keys(s.config.Configs))
	}
	if declared.External.External {
		s.addExternal(KindConfig, source, declared.Name)
	}
	return s.scoped(source, declared.Name)
}

func fileTarget(r types.FileReferenceConfig) swarm.SecretReferenceFileTarget {
	const readableByAll = 0o444
	return swarm.SecretReferenceFileTarget{
		Name: cmp.Or(r.Target, r.Source), UID: cmp.Or(r.UID, "0"), GID: cmp.Or(r.GID, "0"), Mode: fs.FileMode(valueOr(r.Mode, readableByAll)),
	}
}
