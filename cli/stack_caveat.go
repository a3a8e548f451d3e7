package cli

import (
	"slices"
	"strings"

	"skep/api/skep"
)

// caveat qualifies a report of success with what was not compared, sent or restored. It is "" if there is no such thing.
func (r *stackRequest) caveat(plan *skep.StackPlan) string { return butClause(r.omissions(plan)) }

// butClause continues a sentence with omissions, if there are any.
func butClause(omissions string) string {
	if omissions == "" {
		return ""
	}
	return ", but " + omissions
}

// omissions says what was not compared, sent or restored, or is "".
func (r *stackRequest) omissions(plan *skep.StackPlan) string {
	clauses := slices.Clone(plan.GetCaveats())
	switch names := firstFew(r.uncheckedTags, strings.Clone); len(r.uncheckedTags) {
	case 0:
	case 1:
		clauses = append(clauses, "the tag of "+names+" was not checked")
	default:
		clauses = append(clauses, "the tags of "+names+" were not checked")
	}
	if clause := r.unbuiltCaveat(); clause != "" {
		clauses = append(clauses, clause)
	}
	if clause := r.keptSecretsCaveat(); clause != "" {
		clauses = append(clauses, clause)
	}
	if len(r.Unsent) > 0 {
		clauses = append(clauses, "this machine's files in "+firstFew(r.Unsent, strings.Clone)+" are neither compared nor sent")
	}
	if len(r.Targets) > 0 && len(r.Inactive) > 0 && !r.flags.deploys {
		clauses = append(clauses, "only the selected services were compared")
	}
	return strings.Join(clauses, ", and ")
}

// unbuiltCaveat names the services whose source the command does not build, or is "".
func (r *stackRequest) unbuiltCaveat() string {
	var unbuilt []string
	for _, s := range r.Services {
		built := r.flags.build || r.flags.deploys && r.built[s.Spec.Annotations.Name]
		if s.Build != nil && !built {
			unbuilt = append(unbuilt, s.Build.Service)
		}
	}
	if len(unbuilt) == 0 {
		return ""
	}
	source := "the source of " + firstFew(unbuilt, strings.Clone)
	if r.flags.deploys {
		return source + " was not built (a service that sets image needs --build)"
	}
	return source + " is compared only with --build"
}
