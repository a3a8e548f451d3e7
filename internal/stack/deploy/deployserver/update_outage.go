package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// outagePatience is how long the deploys of an unattended update wait for a node that is down. The user is awake by then.
const outagePatience = 12 * time.Hour

// waitsOutOutage reports whether d is a deploy of an unattended update, and a node that has had a task of its stack is down.
func waitsOutOutage(s *store.Snapshot, d *skep.StackDeploy, now time.Time) bool {
	if d.Caller.GetName() != state.UpdateAuthor {
		return false
	}
	for n := range s.Nodes.All() {
		downFor := now.Sub(n.GetMeta().GetUpdatedAt().AsTime()) // it was last written when it was marked down
		if !model.NodeLost(n) || downFor.Abs() >= outagePatience {
			continue
		}
		for t := range s.TasksOn(n.Id) {
			if lookup.Belongs(t.GetServiceAnnotations(), d.Stack) {
				return true
			}
		}
	}
	return false
}

// neededForVerdict returns the services without which d cannot be judged: the changed services, the services with sites, the
// proxies, and their dependencies. The outage of any other service must not keep visitors waiting, or a site unchecked.
func neededForVerdict(s *store.Snapshot, d *skep.StackDeploy) []string {
	var names []string
	for _, part := range d.Services {
		if part.Changed && !deploy.Deferred(d, part.Name) {
			names = append(names, part.Name)
		}
	}
	for _, st := range slices.Concat(d.Sites, d.Unattended.GetSites()) {
		names = append(names, st.Service)
	}
	for _, proxy := range site.Proxies(s) {
		names = append(names, proxy.Name())
	}
	return withCalled(s, d, depends.Of(s, d.Stack), names)
}

// resumeDuringOutage resumes the paused rolling update of each service that has a task waiting for a node that is down.
func (r *run) resumeDuringOutage(ctx context.Context) error {
	in := r.leader.planner.Store
	s := in.Read()
	if !waitsOutOutage(s, r.record, r.leader.planner.Now()) {
		return nil
	}
	lacksNode := func(t *api.Task) bool {
		n, _ := s.Nodes.Get(t.NodeId)
		return model.Wanted(t.DesiredState) && model.NodeLost(n)
	}
	for _, v := range lookup.ServicesOf(s, r.record.Stack) {
		if !model.UpdatePaused(v) || !slices.ContainsFunc(slices.Collect(s.TasksOf(v.Id)), lacksNode) {
			continue
		}
		if err := in.Update(ctx, func(tx *store.Tx) error { return resumeUpdate(tx, store.NameOf(v)) }); err != nil {
			return err
		}
	}
	return nil
}
