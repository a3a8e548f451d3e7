package cli

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// clusterVolumes are the volumes of the cluster that the tasks use: VOLUME[:TARGET][:ro].
func (f *specFlags) clusterVolumes() {
	const usage = "volume `VOLUME[:TARGET][:ro]`, or group:GROUP[:…] for one of a group; a process finds its path in SKEP_VOLUME_TARGET"
	f.texts("cluster-volume", "", usage, func(d *draft, values []string) error {
		mounts, err := parseAll(values, parseClusterVolume)
		if err != nil {
			return err
		}
		if d.container() != nil && slices.ContainsFunc(mounts, func(m *skep.VolumeMount) bool { return m.Target == "" }) {
			return fmt.Errorf("a container has a volume at a path: write it as VOLUME:PATH")
		}
		return onEither(
			func(p *skep.ProcessSpec, mounts []*skep.VolumeMount) { p.Volumes = mounts },
			func(c *api.ContainerSpec, mounts []*skep.VolumeMount) {
				c.Mounts = slices.DeleteFunc(c.Mounts, func(m *api.Mount) bool { return m.Type == api.Mount_CLUSTER })
				for _, m := range mounts {
					c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_CLUSTER, Source: m.Source, Target: m.Target, Readonly: m.Readonly})
				}
			})(d, mounts)
	})
}

func parseClusterVolume(v string) (*skep.VolumeMount, error) {
	name, grouped := strings.CutPrefix(v, "group:")
	name, readonly := strings.CutSuffix(name, ":ro")
	name, target, _ := strings.Cut(name, ":")
	if name == "" {
		return nil, fmt.Errorf("%q is not VOLUME[:TARGET][:ro]", v)
	}
	m := &skep.VolumeMount{Source: name, Target: target, Readonly: readonly}
	if grouped {
		m.Source = "group:" + name
	}
	return m, nil
}

// summarizeVolumes prints the cluster volumes of a task.
func summarizeVolumes(s *summary, task *api.TaskSpec) {
	for _, m := range model.VolumeMounts(task) {
		text := m.Source
		if m.Target != m.Source {
			text += " as " + m.Target
		}
		if m.ReadOnly {
			text += ", read-only"
		}
		s.line("Volume", text)
	}
}
