package deploy

import "skep/api/skep"

// An undo first spares a service whose new image may have converted its data. Package leader chooses those services.
// The undo reverts one after all if a site fails without that, or a guest does; see guests_undo.go.

// Spared returns the services that the undo d leaves alone.
func Spared(d *skep.StackDeploy) (names []string) {
	for _, s := range d.Services {
		if s.Spared {
			names = append(names, s.Name)
		}
	}
	return names
}

func (r *Run) sparesAny() bool {
	return r.any(func(s *service) bool { return s.state() == stateSpared })
}

// revertSpared lets an undo write its spared services after all, and reports whether there are any. Those on which
// another depends wait for the next round, so that a database comes last.
func (r *Run) revertSpared() bool {
	var next []*service
	for _, s := range r.services {
		if s.state() != stateSpared {
			continue
		}
		isDependency := r.any(func(other *service) bool { return other.state() == stateSpared && other.dependsOn(s.Name) })
		if !isDependency {
			next = append(next, s)
		}
	}
	for _, s := range next {
		s.stopSparing()
	}
	return len(next) > 0
}

// noteSpared names the spared services in the result of an undo, also for swarmctl 0.6.0.
func (r *Run) noteSpared() {
	for _, name := range Spared(r.record) {
		r.record.Notes = append(r.record.Notes,
			"service "+name+" keeps its new image, which may have converted its data; keep that image in the files")
	}
}
