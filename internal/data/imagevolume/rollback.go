package imagevolume

import (
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Carry returns the spec to with the data of the image volumes and carried volumes of from, where it would have anonymous ones. to may be nil.
func Carry(from, to *api.ServiceSpec) *api.ServiceSpec {
	to = withoutEmptied(from, to)
	for _, m := range from.GetTask().GetContainer().GetMounts() {
		if OutlastsRollback(from.GetAnnotations().GetName(), m, to) {
			to = proto.CloneOf(to)
			Set(to, m)
			if !IsCarried(m) { // the files have named a carried volume, so they decide whether two tasks share it
				state.SetStopFirst(to)
			}
			if policy, has := from.Annotations.Labels[state.LocalDataLabel]; has && state.LocalDataPolicyOf(to.Annotations) == "" {
				if to.Annotations.Labels == nil {
					to.Annotations.Labels = map[string]string{}
				}
				to.Annotations.Labels[state.LocalDataLabel] = policy
			}
		}
	}
	return to
}

// withoutEmptied returns the spec to with each named volume of from in place of the image volume whose files it has got.
func withoutEmptied(from, to *api.ServiceSpec) *api.ServiceSpec {
	for _, m := range from.GetTask().GetContainer().GetMounts() {
		if !IsCarried(m) {
			continue
		}
		if changed := proto.CloneOf(to); ReplaceEmptied(changed, m) {
			to = changed
		}
	}
	return to
}

// BeforeRollback returns svc with a previous spec that keeps the image volumes, which have its data by now.
func BeforeRollback(s *store.Snapshot, svc *api.Service) *api.Service {
	unused := func(m *api.Mount) bool {
		hasData := MayHaveData(store.NameOf(svc), m) || IsCarried(m)
		return hasData && RunsOnlyWithout(s, svc, m)
	}
	changed := model.Shallow(svc)
	if slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), unused) {
		changed.PreviousSpec = withoutEmptied(svc.Spec, svc.PreviousSpec) // no task could start with an emptied volume
	} else {
		changed.PreviousSpec = Carry(svc.Spec, svc.PreviousSpec)
	}
	return changed
}

// RunsOnlyWithout reports whether a service has running tasks, of which none has the volume of m. A rollback that kept
// that volume would replace the tasks that a failed update has left.
func RunsOnlyWithout(s *store.Snapshot, svc *api.Service, m *api.Mount) bool {
	runs := false
	for t := range s.TasksOf(svc.GetId()) {
		if t.GetStatus().GetState() != api.TaskState_RUNNING || !model.Wanted(t.GetDesiredState()) {
			continue
		}
		if slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), func(o *api.Mount) bool { return o.Source == m.Source }) {
			return false
		}
		runs = true
	}
	return runs
}

// Fits reports whether an engine would give a path that the image declares an anonymous volume that can be written.
func Fits(spec *api.ServiceSpec, target string) bool {
	c := spec.GetTask().GetContainer()
	if i := indexAt(c, target); i >= 0 {
		m := c.Mounts[i]
		return m.Type == api.Mount_VOLUME && m.Source == "" && !m.Readonly
	}
	return c != nil
}

// Set replaces the mount that has the same target with a copy of m, or adds one.
func Set(spec *api.ServiceSpec, m *api.Mount) {
	if !IsDisposable(m.Source) {
		state.RevokeStartFirst(spec) // the spec of a rollback may be from before the image had the volume
	}
	c := spec.Task.GetContainer()
	if i := indexAt(c, m.Target); i >= 0 {
		c.Mounts[i] = proto.CloneOf(m)
	} else {
		c.Mounts = append(c.Mounts, proto.CloneOf(m))
	}
}

func indexAt(c *api.ContainerSpec, target string) int {
	return slices.IndexFunc(c.GetMounts(), func(m *api.Mount) bool { return path.Clean(m.Target) == path.Clean(target) })
}
