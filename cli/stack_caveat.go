package cli

import "strings"

// caveat qualifies a report of success with what was not compared or not sent. It is "" if there is no such thing.
func (r *stackRequest) caveat() string {
	var clauses []string
	switch names := firstFew(r.uncheckedTags, strings.Clone); len(r.uncheckedTags) {
	case 0:
	case 1:
		clauses = append(clauses, "the tag of "+names+" was not checked")
	default:
		clauses = append(clauses, "the tags of "+names+" were not checked")
	}
	var unbuilt []string
	for _, s := range r.Services {
		if s.Build != nil && !r.flags.build && !r.flags.deploys {
			unbuilt = append(unbuilt, s.Build.Service)
		}
	}
	if len(unbuilt) > 0 {
		clauses = append(clauses, "the source of "+firstFew(unbuilt, strings.Clone)+" is compared only with --build")
	}
	if len(r.Unsent) > 0 {
		clauses = append(clauses, "this machine's files in "+firstFew(r.Unsent, strings.Clone)+" are neither compared nor sent")
	}
	if len(clauses) == 0 {
		return ""
	}
	return ", but " + strings.Join(clauses, ", and ")
}
