package site

import (
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

// FrontOf returns the name of a site that passes requests on to the application of spec, as nginx does to PHP-FPM, or "".
// declared supplies depends_on.
func FrontOf(s *store.Snapshot, spec *api.ServiceSpec, declared []*skep.StackService) (front string) {
	if !runsApplication(spec) {
		return ""
	}
	name, stack := spec.GetAnnotations().GetName(), stackOf(&api.Service{Spec: spec})
	for svc := range s.Services.All() {
		if stackOf(svc) != stack || store.NameOf(svc) == name || stopped(svc) || len(Hosts(svc.GetSpec())) == 0 {
			continue
		}
		candidate := store.NameOf(svc)
		calls := dependsOn(declared, candidate, name) || callsHost(s, svc, strings.TrimPrefix(name, stack+"_")) || callsHost(s, svc, name)
		if calls && (front == "" || candidate < front) {
			front = candidate
		}
	}
	return front
}

// runsApplication tells PHP-FPM and the user's own code from a database, whose two versions must never overlap.
func runsApplication(spec *api.ServiceSpec) bool {
	c := spec.GetTask().GetContainer()
	for _, m := range c.GetMounts() {
		if strings.HasPrefix(m.GetTarget(), "/var/lib/") || m.GetTarget() == "/data/db" {
			return false // a built image may only extend a database's
		}
	}
	return state.IsShipped(c.GetImage()) || strings.Contains(c.GetImage(), "fpm")
}
