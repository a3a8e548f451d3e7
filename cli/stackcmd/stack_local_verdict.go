package stackcmd

import (
	"slices"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/health/problem"
	"skep/internal/stack/deploy/deployclient"
)

// The leader judges the sites of a deploy, and chooses whether up is undone. This file has what swarmctl decides instead
// when it runs the deploy itself; see [localDeploy].

// hasWorked reports whether a stack has a state that is worth returning to. A leader that runs the deploy ignores the result.
func hasWorked(stack *deployclient.Facts) (bool, error) {
	services, err := stack.Specs()
	if err != nil {
		return false, err
	}
	if len(services) == 0 {
		return false, nil
	}
	history, err := stack.History()
	if err != nil {
		return false, err
	}
	revisions := history.GetRevisions()
	if len(revisions) == 0 { // Docker has deployed it
		return true, nil
	}
	return slices.ContainsFunc(revisions, func(r *skep.StackRevision) bool {
		return r.Outcome == skep.StackRevision_SUCCEEDED && !deployclient.IsIdle(r)
	}), nil
}

// errBrokenSite fails an up whose site cannot work. The leader lets that pass if the site has not worked before either.
// A site that may only be starting comes with no warning.
func errBrokenSite(d *skep.StackDeploy, checked *skep.CheckSitesResponse) error {
	warned := map[string]bool{} // by service ID
	for _, p := range checked.GetProblems() {
		if kind, _ := problem.KindOf(p.Id); kind != problem.SiteCertificate && p.Severity >= skep.Problem_WARNING {
			warned[p.ServiceId] = true
		}
	}
	for _, st := range checked.GetSites() {
		explained := slices.ContainsFunc(d.Services, func(s *skep.DeployedService) bool { return s.Name == st.Service && warned[s.Id] })
		if explained && st.Answer.GetFault() != skep.SiteFault_SITE_FAULT_NONE {
			return command.Exitf(command.ExitFailed, "%s does not work; see the warnings above. Nothing was undone.", st.Url)
		}
	}
	return nil
}
