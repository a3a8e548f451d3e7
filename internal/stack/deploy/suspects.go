package deploy

import (
	"slices"

	"skep/api/skep"
)

// suspects returns the changed services that can make a site fail, the nearest first. Many files lack the depends_on
// that would say which, so without one it returns all.
func (r *Run) suspects(st *skep.AwaitedSite) (found []*service) {
	for _, name := range r.behind(responsibleFor(st)) {
		if s := r.byName[name]; s != nil && s.runsNewVersion() {
			found = append(found, s)
		}
	}
	if len(found) > 0 {
		return found
	}
	return slices.DeleteFunc(slices.Clone(r.services), func(s *service) bool { return !s.runsNewVersion() })
}

// runsNewVersion reports whether the run has given a lasting service a new version, which may have failed since.
func (s *service) runsNewVersion() bool { return s.Changed && s.Id != "" && !s.runsOnce() }

// Troubled names the services whose log may say what the run waits for: those with a task that is not ready, and
// those behind a site that fails.
func (r *Run) Troubled() (names []string) {
	if Decided(r.record) {
		return nil
	}
	var found []*service
	for _, s := range r.services {
		if s.state().watched() && s.status.GetWait().GetTaskId() != "" {
			found = append(found, s)
		}
	}
	for _, c := range r.decisiveChecks() {
		if !c.fails() {
			continue
		}
		found = append(found, r.suspects(c.AwaitedSite)...)
		if own := r.byName[c.Service]; own != nil { // PHP-FPM may report its errors to its web server
			found = append(found, own)
		}
	}
	for _, s := range found {
		if len(names) < maxDetailed && !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}
