package docker

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client/pkg/versions"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
)

// mounts converts all mounts except cluster volumes.
func mounts(all []*api.Mount) ([]mount.Mount, error) {
	var out []mount.Mount
	for _, m := range all {
		if m.GetType() == api.Mount_CLUSTER {
			continue
		}
		one := mount.Mount{
			Type:     mount.Type(strings.ToLower(m.GetType().String())),
			Source:   m.GetSource(),
			Target:   m.GetTarget(),
			ReadOnly: m.GetReadonly(),
		}
		if c := m.GetConsistency(); c != api.Mount_DEFAULT {
			one.Consistency = mount.Consistency(strings.ToLower(c.String()))
		}
		if o := m.GetBindOptions(); o != nil {
			one.BindOptions = &mount.BindOptions{
				Propagation:            mount.Propagation(strings.ToLower(o.GetPropagation().String())),
				NonRecursive:           o.GetNonrecursive(),
				CreateMountpoint:       o.GetCreatemountpoint(),
				ReadOnlyNonRecursive:   o.GetReadonlynonrecursive(),
				ReadOnlyForceRecursive: o.GetReadonlyforcerecursive(),
			}
		}
		if o := m.GetVolumeOptions(); o != nil {
			one.VolumeOptions = &mount.VolumeOptions{NoCopy: o.GetNocopy(), Labels: o.GetLabels(), Subpath: o.GetSubpath()}
			if d := o.GetDriverConfig(); d != nil {
				one.VolumeOptions.DriverConfig = &mount.Driver{Name: d.GetName(), Options: d.GetOptions()}
			}
		}
		if o := m.GetTmpfsOptions(); o != nil {
			options, err := model.ParseTmpfsOptions(o.GetOptions())
			if err != nil {
				return nil, err
			}
			one.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: o.GetSizeBytes(), Mode: os.FileMode(o.GetMode()), Options: options}
		}
		out = append(out, one)
	}
	return out, nil
}

// volumes returns bind mounts for the task's cluster volumes. spec is the expanded container spec.
func volumes(task *api.Task, spec *api.ContainerSpec, deps exec.Dependencies) ([]mount.Mount, error) {
	var out []mount.Mount
	for i, m := range task.GetSpec().GetContainer().GetMounts() {
		if m.GetType() != api.Mount_CLUSTER {
			continue
		}
		given := slices.IndexFunc(task.GetVolumes(), func(v *api.VolumeAttachment) bool { return v.GetTarget() == m.GetTarget() })
		if given < 0 {
			return nil, fmt.Errorf("the scheduler assigned no volume to the mount of %s at %s", m.GetSource(), m.GetTarget())
		}
		path, err := deps.Volume(task.GetVolumes()[given].GetId())
		if err != nil {
			return nil, err
		}
		out = append(out, mount.Mount{Type: mount.TypeBind, Source: path, Target: spec.GetMounts()[i].GetTarget(), ReadOnly: m.GetReadonly()})
	}
	return out, nil
}

// checkMountSupport rejects options that an older engine would silently ignore, giving the
// container more access than intended.
func checkMountSupport(all []mount.Mount, version string) error {
	for _, m := range all {
		for _, option := range []struct {
			used        bool
			name, since string
		}{
			{m.BindOptions != nil && m.BindOptions.ReadOnlyForceRecursive, "recursive read-only", "1.44"},
			{m.VolumeOptions != nil && m.VolumeOptions.Subpath != "", "a volume subpath", "1.45"},
			{m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0, "tmpfs options", "1.46"},
		} {
			if option.used && versions.LessThan(version, option.since) {
				return fmt.Errorf("the mount at %s uses %s, which this node's engine does not support (it has API %s, and %s is needed); upgrade the engine or remove the option", m.Target, option.name, version, option.since)
			}
		}
	}
	return nil
}
