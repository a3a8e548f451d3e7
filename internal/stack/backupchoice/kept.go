package backupchoice

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/store"
)

// This file says what a rollback with data does not return.

// writtenMounts returns the sources of the mounts through which the stack writes data, now or with the requested revision.
// The value is true for those of that revision.
func (c *chooser) writtenMounts() map[string]bool {
	sources := map[string]bool{}
	add := func(spec *api.ServiceSpec, ofTarget bool) {
		for _, m := range lookup.MountsOf(spec.GetTask()) {
			if m.Source != "" && claims.WritesData(&api.Service{Spec: spec}, m) {
				sources[path.Clean(m.Source)] = ofTarget
			}
		}
	}
	for _, v := range lookup.ServicesOf(c.s, c.request.Stack) {
		add(v.Spec, false)
	}
	for _, service := range c.target.Services {
		add(service.Spec, true)
	}
	return sources
}

// checkExcept refuses a name that is no data of the stack. A misspelled one would have the real data replaced.
func (c *chooser) checkExcept() error {
	known := c.writtenMounts()
	inStack := func(service string) bool { return claims.BelongsTo(c.s, service, c.request.Stack) }
	for _, i := range coverage.Items(c.s) {
		if slices.ContainsFunc(i.Services, inStack) {
			known[i.Name] = true
		}
	}
	for _, name := range c.request.Except {
		if _, exists := known[name]; !exists {
			return fmt.Errorf("--except is %.200q, which is no volume or folder of stack %s: choose from %s",
				name, c.request.Stack, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
	}
	return nil
}

// keptData returns the data that a plan leaves as it is.
func (c *chooser) keptData(plan *skep.DataRollbackPlan) (kept []*skep.KeptData) {
	mounts, restored := c.writtenMounts(), restoredNames(plan)
	for _, name := range c.request.Except {
		mounts[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(mounts)) {
		isTemplate := strings.Contains(name, "{{")
		if isTemplate || slices.ContainsFunc(restored, func(other string) bool { return claims.Within(name, other) }) {
			continue
		}
		reason := "this backup does not restore it"
		if slices.ContainsFunc(c.request.Except, func(other string) bool { return claims.Within(name, other) }) {
			reason = "--except names it"
		} else if !mounts[name] {
			reason = fmt.Sprintf("revision %d does not write to it", c.request.Revision)
		}
		kept = append(kept, &skep.KeptData{Name: name, Reason: reason})
	}
	return kept
}

// JobsToRemove returns the jobs and one-shot services of a stack that have run since a backup, or that do not have the
// tasks of a revision. The restored data lacks their work, but the next deploy would take it as done and skip a
// migration. A one-shot service would also keep its newer spec, because a rollback does not write it.
func JobsToRemove(s *store.Snapshot, stack string, number uint64, savedAt time.Time) (names []string) {
	content, _ := history.ReadAllRevisions(s, stack).Content(number) // nil if it is no longer kept
	for _, service := range content.GetServices() {
		v, exists := s.Services.Named(service.Spec.Annotations.Name)
		if !exists || !lookup.Belongs(v.Spec.Annotations, stack) || !history.RunsOnce(content, service) {
			continue
		}
		ranSince := slices.ContainsFunc(slices.Collect(s.TasksOf(v.Id)), func(t *api.Task) bool {
			return t.GetMeta().GetCreatedAt().AsTime().After(savedAt)
		})
		if ranSince || !history.HasTasksOf(s, stack, number, v) {
			names = append(names, store.NameOf(v))
		}
	}
	return names
}
