package history

import (
	"time"

	"skep/internal/project/compose"
	"skep/store"
	"skep/store/revision"
)

// AwaitedUntil returns the services whose completion another has awaited in a kept revision, by name. Each has the time
// at which the next revision dropped that dependency, or now.
func AwaitedUntil(s *store.Snapshot, stack string, now time.Time) map[string]time.Time {
	awaited := map[string]time.Time{}
	revisions := revision.List(s, stack)
	for i, r := range revisions {
		until := now
		if i+1 < len(revisions) {
			until = revisions[i+1].Time.AsTime()
		}
		content, _ := revision.Content(s, stack, r) // nil if it was not kept
		for _, service := range content.GetServices() {
			if service.AwaitedToComplete { // the service that awaits it may have been left out of the deploy
				awaited[service.Spec.Annotations.Name] = until
			}
			for _, d := range service.DependsOn {
				if d.Condition == string(compose.Completed) {
					awaited[d.Service] = until
				}
			}
		}
	}
	return awaited
}
