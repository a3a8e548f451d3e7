package plan

import (
	"slices"

	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
)

// dueRestarts returns the services that the prediction leaves running, but that must restart because of "restart: true" in
// depends_on: their dependency gets new tasks, or is listed in remounts (see dueRemounts).
func dueRestarts(r *apply.Request, p *Prediction, remounts []string) []string {
	if HasFaults(p.Plan) {
		return nil
	}
	changes, order := serviceChanges(p.Plan.Changes), depends.Graph{}
	replaced := slices.Clone(remounts)
	for _, s := range r.Services {
		name := s.Spec.Annotations.Name
		if !s.AwaitedToComplete {
			order[name] = s.DependsOn
		}
		if c := changes[name]; c.GetAction() != skep.StackChange_CREATE && replacesTasks(c) {
			replaced = append(replaced, name)
		}
	}
	return order.RestartedWith(replaced, func(name string) bool { return lookup.KeepsRunning(p.Before, name) })
}

// explainRestarts adds the reason for the restart of the named services to the plan.
func explainRestarts(plan *skep.StackPlan, names []string) {
	for name, c := range serviceChanges(plan.Changes) {
		if slices.Contains(names, name) {
			remark.AddNotes(c, remark.Dependency, "it restarts after its dependency, because depends_on has 'restart: true'")
		}
	}
}
