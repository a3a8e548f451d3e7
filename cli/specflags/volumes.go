package specflags

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
)

func openClusterVolumes(_ context.Context, d *Draft) (listEditor, error) {
	switch {
	case d.process != nil:
		return sliceEditor[*skep.VolumeMount]{
			items: &d.process.Volumes, parse: single(parseClusterVolume),
			key:     func(m *skep.VolumeMount) string { return cmp.Or(m.Target, m.Source) },
			matches: func(m *skep.VolumeMount, v string) bool { return m.Source == v },
		}, nil
	case d.container() == nil:
		return nil, errNoRuntime
	}
	return mountEditor(d.container(), api.Mount_CLUSTER, func(v string) (*api.Mount, error) {
		m, err := parseClusterVolume(v)
		if err != nil {
			return nil, err
		}
		if m.Target == "" {
			return nil, errors.New("a container needs a mount path: use VOLUME:PATH")
		}
		return &api.Mount{Type: api.Mount_CLUSTER, Source: m.Source, Target: m.Target, Readonly: m.Readonly}, nil
	}), nil
}

// parseClusterVolume parses [group:]VOLUME[:TARGET][:ro|:rw].
func parseClusterVolume(v string) (*skep.VolumeMount, error) {
	name, grouped := strings.CutPrefix(v, "group:")
	name, readonly := strings.CutSuffix(name, ":ro")
	name, target, _ := strings.Cut(strings.TrimSuffix(name, ":rw"), ":")
	if name == "" || len(splitMount(target)) > 1 {
		return nil, fmt.Errorf("%q is not VOLUME[:TARGET][:ro]", v)
	}
	m := &skep.VolumeMount{Source: name, Target: target, Readonly: readonly}
	if grouped {
		m.Source = "group:" + name
	}
	return m, nil
}
