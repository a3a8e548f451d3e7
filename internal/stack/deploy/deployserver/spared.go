package deployserver

import (
	"context"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/status"
	"skep/internal/images/thirdparty"
	"skep/internal/sites/readiness"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file collects the facts from which package deploy decides which services an undo spares. A spared service keeps its
// new image, because the old image might not read data that the new image has converted.

// writtenServices returns, by name, the services that r has written. Its undo would give them the specs in targets.
func (r *run) writtenServices(s *store.Snapshot, targets []*skep.StackService) map[string]deploy.Written {
	waits := readiness.Waits(s, r.record.Stack)
	reports := claims.NewIndex(s)
	written := map[string]deploy.Written{}
	for _, p := range pointsToUndo(s, r.record) {
		if u := r.record.Unattended; u != nil && !slices.Contains(u.Updated, p.Service) {
			continue // it was only started again, so its revert repairs no site
		}
		w := deploy.Written{Deployed: p.Written}
		for _, target := range targets {
			if target.Spec.Annotations.Name == p.Service {
				w.Target = target.Spec
			}
		}
		if v, exists := s.Services.Named(p.Service); exists {
			w.Present = v.Spec
			w.Status = status.Convergence(r.leader.planner.Now(), s, v)
			w.LastReady = lastReady(s, v)
			w.HasStarted = hasStartedImage(s, v)
			lacksBackup := len(r.record.Unsaved) > 0 && thirdparty.IsPulled(s, reports, v)
			w.ThirdParty = (lacksBackup || thirdparty.Runs(s, reports, v)) && !thirdparty.IsExempt(v)
			w.Late = slices.ContainsFunc(waits[p.Service], func(w state.Wait) bool { return w.Late })
			w.HasDataToItself = hasUnsharedData(s, v, func(other *api.Service) bool { return !state.IsOneOff(other.Spec) })
		}
		written[p.Service] = w
	}
	return written
}

// lastReady returns the spec of the newest task of v that has been ready, or nil.
func lastReady(s *store.Snapshot, v *api.Service) *api.TaskSpec {
	for _, t := range slices.Backward(slices.SortedFunc(s.TasksOf(v.Id), model.ByCreation)) {
		if !model.RanAt(t).IsZero() || t.GetStatus().GetState() == api.TaskState_COMPLETE {
			return t.Spec
		}
	}
	return nil
}

// hasStartedImage reports whether a task of v has started with its present image.
func hasStartedImage(s *store.Snapshot, v *api.Service) bool {
	started := []api.TaskState{api.TaskState_STARTING, api.TaskState_RUNNING, api.TaskState_COMPLETE, api.TaskState_FAILED}
	for t := range s.TasksOf(v.Id) {
		if imageOf(t.Spec) == imageOf(v.Spec.GetTask()) && slices.Contains(started, t.GetStatus().GetState()) {
			return true
		}
	}
	return false
}

// hasUnsharedData reports whether v writes to a named volume or a host folder that no other relevant service mounts.
func hasUnsharedData(s *store.Snapshot, v *api.Service, isRelevant func(other *api.Service) bool) bool {
	return slices.ContainsFunc(readiness.DataMounts(v.Spec.Task), func(m *api.Mount) bool {
		for other := range s.Services.All() {
			if other.Id != v.Id && isRelevant(other) && readiness.Mounts(other.Spec, m) {
				return false
			}
		}
		return m.Source != ""
	})
}

// keepsImageDespite reports whether an undo would leave v its new image although the site st is broken. For example, a
// database may have converted its volume to a new format, which the old image cannot read. The result is true if the image
// of v has changed and v has data that the site's service does not mount. It is false for an application that shares all its
// data with the site's web server.
func keepsImageDespite(s *store.Snapshot, v *api.Service, st *skep.AwaitedSite) bool {
	sameImage := imageOf(v.Spec.GetTask()) == imageOf(v.PreviousSpec.GetTask())
	if sameImage || st.Service == store.NameOf(v) || !model.IsProjectDaemon(v.Spec) {
		return false
	}
	return hasUnsharedData(s, v, func(other *api.Service) bool { return store.NameOf(other) == st.Service })
}

func imageOf(task *api.TaskSpec) string { return task.GetContainer().GetImage() }

// resumeSpared gives a spared service another try with the spec that it has. It interrupts no task that has started, so a
// new leader can repeat it.
func (r *run) resumeSpared(ctx context.Context, name string) error {
	l := r.leader
	return l.planner.Store.Update(l.cfg.Audit(r.asCaller(ctx)), func(tx *store.Tx) error {
		v, _ := tx.Services.Named(name)
		if !lookup.Belongs(v.GetSpec().GetAnnotations(), r.record.Stack) {
			return nil
		}
		c := status.Convergence(l.planner.Now(), tx.Snapshot, v)
		if c.State == skep.ServiceConvergence_FAILED && c.Running+c.Starting+c.Unknown == 0 {
			return tx.Update(restarted(tx, v))
		}
		return resumeUpdate(tx, name)
	})
}

// resumeUpdate resumes the rolling update of a service, if the rolling update is paused.
func resumeUpdate(tx *store.Tx, name string) error {
	v, _ := tx.Services.Named(name)
	resumed, paused := model.Resumed(v, tx.Now())
	if !paused {
		return nil
	}
	v = model.Shallow(v)
	v.UpdateStatus = resumed
	return tx.Update(v)
}
