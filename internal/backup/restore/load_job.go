package restore

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

func jobName(r *skep.VolumeRestore, l *skep.DumpLoad) string {
	return fmt.Sprintf("%.44s-load-%.8s-%d", l.Service, r.Id, slices.Index(r.Loads, l)+1)
}

// loadJob returns the one-off job in which a dump is loaded, and the load_targets of its request. staged has the paths
// of the other data of r.
func loadJob(
	s *store.Snapshot, svc *api.Service, r *skep.VolumeRestore, l *skep.DumpLoad, staged map[string]string,
) (_ *api.ServiceSpec, targets map[string]string, _ error) {
	n, _ := s.Nodes.Get(r.To.NodeId)
	replica := &api.Task{ServiceId: svc.Id, ServiceAnnotations: svc.Spec.Annotations, Slot: l.Slot, NodeId: n.GetId()}
	task := proto.CloneOf(svc.Spec.Task)
	c := task.GetContainer()
	expanded, err := template.New(replica, template.NodeOf(n.GetId(), n.GetDescription())).Container(&api.ContainerSpec{Mounts: c.GetMounts()})
	if err != nil {
		return nil, nil, model.Errorf(model.Invalid, "expand the service's templates: %w", err)
	}
	var mounts []*api.Mount
	targets, unmounted := map[string]string{}, slices.Clone(l.Volumes)
	for _, m := range expanded.Mounts {
		if !slices.Contains(l.Volumes, m.Source) {
			mounts = append(mounts, withoutLiveWrites(svc, m, staged))
			continue
		}
		mounts = append(mounts, newVolume(m))
		place := path.Join(m.Source, path.Clean("/"+m.GetVolumeOptions().GetSubpath()))
		for _, other := range targets {
			if claims.Within(place, other) || claims.Within(other, place) {
				return nil, nil, model.Errorf(model.Precondition, "the service mounts a part of volume %s twice: remove one of the mounts", m.Source)
			}
		}
		targets[path.Clean(m.Target)] = place
		unmounted = slices.DeleteFunc(unmounted, func(name string) bool { return name == m.Source })
	}
	if len(unmounted) > 0 {
		return nil, nil, model.Errorf(model.Precondition, "the service no longer mounts volume %s: run the restore again", unmounted[0])
	}
	c.Mounts = mounts
	settings := hostsettings.ForOneOff(task)
	settings.NetworkOf, settings.AfterHealthy = "", false // the job has no network
	settings.Networks, settings.Expose = nil, nil
	c.Labels = nil // a proxy could route to the task
	state.SetHostSettings(c, settings)
	c.Healthcheck = &api.HealthConfig{Test: []string{"NONE"}}
	c.Tty = false
	task.Networks = nil
	task.Resources = &api.ResourceRequirements{Limits: task.GetResources().GetLimits()} // the live task has the reservations
	task.Placement = &api.Placement{Constraints: []string{"node.id==" + pair.PublicID(s.Nodes.Get, n.GetId())}}
	task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_NONE}
	task.LogDriver = &api.Driver{Name: "local"}

	labels := map[string]string{state.OneOffLabel: l.Service}
	for _, key := range []string{model.StackLabel, state.DockerAPILabel} { // these limit what the task gets
		if value, given := svc.Spec.Annotations.Labels[key]; given {
			labels[key] = value
		}
	}
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: jobName(r, l), Labels: labels}, Task: task,
		Mode: &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
	}, targets, nil
}

// newVolume returns an anonymous volume in place of m. It has no claim, and no backup saves it.
func newVolume(m *api.Mount) *api.Mount {
	return &api.Mount{Type: api.Mount_VOLUME, Target: m.Target, VolumeOptions: &api.Mount_VolumeOptions{Nocopy: m.GetVolumeOptions().GetNocopy()}}
}

// withoutLiveWrites returns what the task of a load gets in place of a mount that the dump does not cover.
func withoutLiveWrites(svc *api.Service, m *api.Mount, staged map[string]string) *api.Mount {
	if m.Source == "" {
		return m
	}
	excludedVolume := m.Type == api.Mount_VOLUME && claims.Excluded(svc, m)
	if !m.Readonly && (excludedVolume || containsSocketsOrLogs(m.Target)) { // even a read-only socket would lead to the live database
		return newVolume(m)
	}
	for name, tree := range staged { // a new node has this data nowhere else yet
		if claims.Within(m.Source, name) && m.GetVolumeOptions().GetSubpath() == "" { // only the engine resolves a subpath safely
			source := path.Join(tree, strings.TrimPrefix(path.Clean(m.Source), name))
			return &api.Mount{Type: api.Mount_BIND, Source: source, Target: m.Target, Readonly: true}
		}
	}
	m.Readonly = true
	return m
}

// containsSocketsOrLogs reports whether a path in a container is a directory in which a database keeps such files.
func containsSocketsOrLogs(target string) bool {
	isFile := path.Ext(target) != "" || strings.Contains(target, "/run/secrets")
	return !isFile && (claims.Temporary(target) || claims.Within(target, "/var/log"))
}
