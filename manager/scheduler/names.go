package scheduler

import (
	"iter"

	"skep/api"
	"skep/internal/data/hostname"
	"skep/internal/project/ownnames"
	"skep/model"
)

// name labels t, which is being assigned to n, with its host name and the names that it resolves itself.
func (p *planner) name(t *api.Task, n *node) {
	hostname.Assign(p.s, t, p.claims.Inventory(n.id).GetReport(), p.out)
	ownnames.Assign(p.s, t, p.storedAndDeclaredSpecs(t.GetServiceAnnotations().GetLabels()[model.StackLabel]))
}

// storedAndDeclaredSpecs yields the specs of all services, and those in the running deploy of a stack.
func (p *planner) storedAndDeclaredSpecs(stack string) iter.Seq[*api.ServiceSpec] {
	return func(yield func(*api.ServiceSpec) bool) {
		for svc := range p.s.Services.All() {
			if !yield(svc.GetSpec()) {
				return
			}
		}
		for _, declared := range p.declaredServices(stack) {
			if !yield(declared.GetSpec()) {
				return
			}
		}
	}
}
