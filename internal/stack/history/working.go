package history

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/stack/specdiff"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// Observe returns what decides the spec to which an undo returns v, which may be nil.
func Observe(s *store.Snapshot, stack string, v *api.Service, now time.Time) deploy.Observed {
	if v == nil {
		return deploy.Observed{}
	}
	return deploy.Observed{
		Service:  v,
		Status:   status.Convergence(now, s, v),
		Unproven: model.UpdateUnfinished(v, s.TasksOf(v.Id), s.Nodes.Get),
		Released: func() bool { return isReleased(s, stack, v) },
	}
}

// isReleased reports whether v has the tasks that the last successful revision gave it.
func isReleased(s *store.Snapshot, stack string, v *api.Service) bool {
	for _, r := range slices.Backward(revision.List(s, stack)) {
		if r.Outcome == skep.StackRevision_SUCCEEDED {
			return HasTasksOf(s, stack, r.Number, v)
		}
	}
	return false
}

// HasWorked reports whether a stack has a state that is worth returning to.
func HasWorked(s *store.Snapshot, stack string) bool {
	if len(lookup.ServicesOf(s, stack)) == 0 {
		return false
	}
	h := readHistory(s, stack, false)
	for i := range h.revisions {
		if h.worked(i) {
			return true
		}
	}
	return len(h.revisions) == 0 // Docker has deployed it
}

// worked reports whether the revision with the index i is a release that has worked. One that succeeded although none of
// its sites was up yet counts once a site has been seen to work.
func (h history) worked(i int) bool {
	if h.revisions[i].Outcome != skep.StackRevision_SUCCEEDED || h.changesOnlyIdleServices(i) {
		return false
	}
	for _, d := range slices.Backward(lookup.FileDeploysOf(h.snapshot, h.stack)) {
		if d.Revision == h.revisions[i].Number && len(d.CheckedSites) > 0 {
			return slices.ContainsFunc(d.CheckedSites, func(st *skep.CheckedSite) bool {
				return st.Result != skep.CheckedSite_TOLERATED || site.RecoveredFrom(h.snapshot, d, st.Service, st.Host)
			})
		}
	}
	return true
}

// HasTasksOf reports whether v has the tasks that a revision gave it.
func HasTasksOf(s *store.Snapshot, stack string, number uint64, v *api.Service) bool {
	for _, r := range revision.All(s, stack) {
		if r.Number != number {
			continue
		}
		content, _ := revision.Content(s, stack, r) // nil if it was not kept
		return slices.ContainsFunc(content.GetServices(), func(released *skep.StackService) bool {
			if released.Spec.Annotations.Name != store.NameOf(v) {
				return false
			}
			replacesTasks := func(f *skep.FieldChange) bool {
				return specdiff.SectionOf(f.Path) == specdiff.SectionTask && f.Path != "force_update"
			}
			return !slices.ContainsFunc(specdiff.Services(s, released.Spec, v.Spec), replacesTasks)
		})
	}
	return false
}

// workingContent returns the present stack, in which each service has the last spec that worked.
func (h history) workingContent(now time.Time) (*skep.StackContent, error) {
	order := map[string][]*skep.StackDependency{}
	for _, service := range h.present.GetServices() {
		order[service.Spec.Annotations.Name] = service.DependsOn
	}
	working := map[string]*skep.StackService{}
	for _, v := range lookup.ServicesOf(h.snapshot, h.stack) {
		name := store.NameOf(v)
		working[name] = &skep.StackService{Spec: Observe(h.snapshot, h.stack, v, now).WorkingSpec(), DependsOn: order[name]}
	}
	return capture(h.snapshot, h.stack, working)
}

// RestoredByUndo returns the number of the revision that the undo of d restores, or 0. The undo leads from before
// to after, and gives the services the specs in intended.
func RestoredByUndo(d *skep.StackDeploy, before, after *store.Snapshot, intended map[string]*skep.StackService) uint64 {
	content, _ := capture(after, d.Stack, intended) // without it, the undo names no revision
	return readHistory(before, d.Stack, false).revisionWith(content, d.Revision)
}

// revisionWith returns the number of the newest revision below a number that has some content, or 0. It prefers
// one that has succeeded.
func (h history) revisionWith(content *skep.StackContent, below uint64) uint64 {
	var found uint64
	for _, r := range slices.Backward(h.revisions) {
		if r.Number >= below || content == nil {
			continue
		}
		recorded, err := revision.Content(h.snapshot, h.stack, r)
		succeeded := r.Outcome == skep.StackRevision_SUCCEEDED
		if err == nil && len(compare(h.snapshot, recorded, content, false)) == 0 && (found == 0 || succeeded) {
			found = r.Number
		}
		if succeeded {
			break
		}
	}
	return found
}

// CorrectLaterRevisions gives the services of a deploy, as it leaves them, to the revisions that were recorded
// beside it. A rollback to one of those would otherwise restore the middle of the deploy.
func CorrectLaterRevisions(ctx context.Context, in *store.Store, d *skep.StackDeploy, now time.Time) error {
	later := slices.DeleteFunc(revision.List(in.Read(), d.Stack), func(r *skep.StackRevision) bool {
		return d.Revision == 0 || r.Number <= d.Revision || r.RecordId == d.UndoId
	})
	if len(later) == 0 {
		return nil
	}
	h := readHistory(in.Read(), d.Stack, false)
	left, err := h.workingContent(now)
	if err != nil {
		return err
	}
	if own, _ := h.find(d.Revision); h.revisions[own].Number == d.Revision {
		recorded, _ := revision.Content(h.snapshot, d.Stack, h.revisions[own]) // only for the order
		for _, service := range left.Services {
			if i := indexOfService(recorded, service.Spec.Annotations.Name); i >= 0 {
				service.DependsOn = recorded.Services[i].DependsOn
			}
		}
	}
	for _, r := range later {
		content, err := revision.Content(h.snapshot, d.Stack, r)
		if err != nil {
			continue // nothing can return to it
		}
		if err := revision.Replace(ctx, in, d.Stack, r.Number, merged(content, left, deploy.Touched(d))); err != nil {
			return err
		}
	}
	return nil
}

func indexOfService(content *skep.StackContent, name string) int {
	return slices.IndexFunc(content.GetServices(), func(s *skep.StackService) bool { return s.Spec.Annotations.Name == name })
}

// merged returns base with the named services as they are in other.
func merged(base, other *skep.StackContent, names map[string]bool) *skep.StackContent {
	services, networks := map[string]*skep.StackService{}, map[string]*api.NetworkSpec{}
	configs, secretNames := map[string]*api.ConfigSpec{}, map[string]string{}
	for _, from := range []*skep.StackContent{base, other} {
		used := map[string]bool{}
		for _, service := range from.Services {
			if name := service.Spec.Annotations.Name; names[name] == (from == other) {
				services[name] = service
				for config := range model.ConfigsOf(service.Spec.Task) {
					used[config.ID] = true // a revision has names in place of IDs
				}
			}
		}
		for _, c := range from.Configs {
			if used[c.Annotations.Name] {
				configs[c.Annotations.Name] = c
			}
		}
		for _, n := range from.Networks {
			networks[n.Annotations.Name] = n
		}
		maps.Copy(secretNames, from.SecretNames)
	}
	return &skep.StackContent{
		Services: sortedValues(services), Networks: sortedValues(networks), Configs: sortedValues(configs), SecretNames: secretNames,
	}
}

// RecordSpared gives the revision of an undo the services that it has left alone. A rollback to that revision would
// otherwise downgrade them.
func RecordSpared(ctx context.Context, in *store.Store, d *skep.StackDeploy) error {
	spared := map[string]bool{}
	for _, name := range deploy.Spared(d) {
		spared[name] = true
	}
	if len(spared) == 0 {
		return nil
	}
	s := in.Read()
	for _, r := range revision.List(s, d.Stack) {
		if r.Number != d.Revision {
			continue
		}
		content, err := revision.Content(s, d.Stack, r)
		if err != nil {
			continue // nothing can return to it
		}
		current := map[string]*skep.StackService{}
		for _, service := range content.Services {
			if v, exists := s.Services.Named(service.Spec.Annotations.Name); exists {
				current[store.NameOf(v)] = &skep.StackService{Spec: v.Spec, DependsOn: service.DependsOn}
			}
		}
		left, err := capture(s, d.Stack, current)
		if err != nil {
			return err
		}
		return revision.Replace(ctx, in, d.Stack, r.Number, merged(content, left, spared))
	}
	return nil
}
