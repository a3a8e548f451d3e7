package convert

import (
	"os"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/model"
)

var (
	mountTypes = enum[api.Mount_Type, mount.Type]{
		api.Mount_BIND:    mount.TypeBind,
		api.Mount_VOLUME:  mount.TypeVolume,
		api.Mount_TMPFS:   mount.TypeTmpfs,
		api.Mount_NPIPE:   mount.TypeNamedPipe,
		api.Mount_CLUSTER: mount.TypeCluster,
	}
	consistencies = enum[api.Mount_Consistency, mount.Consistency]{
		api.Mount_DEFAULT:    mount.ConsistencyDefault,
		api.Mount_CONSISTENT: mount.ConsistencyFull,
		api.Mount_CACHED:     mount.ConsistencyCached,
		api.Mount_DELEGATED:  mount.ConsistencyDelegated,
	}
	propagations = enum[api.Mount_BindOptions_Propagation, mount.Propagation]{
		api.Mount_BindOptions_RPRIVATE: mount.PropagationRPrivate,
		api.Mount_BindOptions_PRIVATE:  mount.PropagationPrivate,
		api.Mount_BindOptions_RSHARED:  mount.PropagationRShared,
		api.Mount_BindOptions_SHARED:   mount.PropagationShared,
		api.Mount_BindOptions_RSLAVE:   mount.PropagationRSlave,
		api.Mount_BindOptions_SLAVE:    mount.PropagationSlave,
	}
)

func containerMount(m *api.Mount) mount.Mount {
	out := mount.Mount{Type: mountTypes[m.Type], Source: m.Source, Target: m.Target, ReadOnly: m.Readonly}
	if m.Consistency != api.Mount_DEFAULT {
		out.Consistency = consistencies[m.Consistency]
	}
	if o := m.BindOptions; o != nil {
		out.BindOptions = &mount.BindOptions{
			Propagation:            propagations[o.Propagation],
			NonRecursive:           o.Nonrecursive,
			CreateMountpoint:       o.Createmountpoint,
			ReadOnlyNonRecursive:   o.Readonlynonrecursive,
			ReadOnlyForceRecursive: o.Readonlyforcerecursive,
		}
	}
	if o := m.VolumeOptions; o != nil {
		out.VolumeOptions = &mount.VolumeOptions{NoCopy: o.Nocopy, Labels: o.Labels, Subpath: o.Subpath, DriverConfig: (*mount.Driver)(driver(o.DriverConfig))}
	}
	if o := m.TmpfsOptions; o != nil {
		options, _ := model.ParseTmpfsOptions(o.Options) // malformed options have no Docker form
		out.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: o.SizeBytes, Mode: os.FileMode(o.Mode), Options: options}
	}
	return out
}

// ParseMount converts a Docker mount.
func ParseMount(m mount.Mount) (*api.Mount, error) {
	var p parser
	out := p.containerMount(m)
	return out, p.err
}

func (p *parser) containerMount(m mount.Mount) *api.Mount {
	out := &api.Mount{
		Type:        mountTypes.parse(p, "MountType", m.Type),
		Source:      m.Source,
		Target:      m.Target,
		Readonly:    m.ReadOnly,
		Consistency: consistencies.parse(p, "Consistency", m.Consistency),
	}
	if m.ImageOptions != nil {
		p.fail("invalid mount %.80q: services do not support ImageOptions", m.Target)
	}
	if o := m.BindOptions; o != nil {
		out.BindOptions = &api.Mount_BindOptions{
			Propagation:            propagations.parse(p, "MountPropagation", o.Propagation),
			Nonrecursive:           o.NonRecursive,
			Createmountpoint:       o.CreateMountpoint,
			Readonlynonrecursive:   o.ReadOnlyNonRecursive,
			Readonlyforcerecursive: o.ReadOnlyForceRecursive,
		}
	}
	if o := m.VolumeOptions; o != nil {
		out.VolumeOptions = &api.Mount_VolumeOptions{Nocopy: o.NoCopy, Labels: o.Labels, Subpath: o.Subpath, DriverConfig: parseDriver((*swarm.Driver)(o.DriverConfig))}
	}
	if o := m.TmpfsOptions; o != nil {
		out.TmpfsOptions = &api.Mount_TmpfsOptions{SizeBytes: o.SizeBytes, Mode: uint32(o.Mode), Options: model.FormatTmpfsOptions(o.Options)}
	}
	return out
}
