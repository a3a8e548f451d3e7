package cli

import (
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/observe/problem"
	"skep/internal/sites/verdict"
)

// A leader of release 0.7.0 or earlier stores no verdict on a site, and does not choose whether up is undone. This file
// has what swarmctl then decides itself.

// hasWorked reports whether a stack has a state that is worth returning to. A newer leader ignores the result.
func (r *stackRequest) hasWorked() (bool, error) {
	services, err := r.facts.specs()
	if err != nil || len(services) == 0 {
		return false, err
	}
	history, err := r.facts.history()
	revisions := history.GetRevisions()
	if len(revisions) == 0 { // Docker has deployed it
		return true, err
	}
	return slices.ContainsFunc(revisions, func(r *skep.StackRevision) bool {
		return r.Outcome == skep.StackRevision_SUCCEEDED && !strings.HasPrefix(r.Message, idleMessage)
	}), err
}

// lacksVerdict reports whether the sites of a deploy are left for swarmctl to judge.
func (w *deployWatch) lacksVerdict(d *skep.StackDeploy, report *skep.CheckSitesResponse) bool {
	olderLeader := slices.ContainsFunc(report.GetSites(), func(st *skep.CheckedSite) bool { return st.Text == "" })
	return len(d.CheckedSites) == 0 && (olderLeader || w.local != nil)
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
			return exitf(ExitFailed, "%s does not work; see the warnings above. Nothing was undone.", st.Url)
		}
	}
	return nil
}

// describeAnswer continues a sentence that begins with a site. a may be nil.
func describeAnswer(a *skep.SiteAnswer) string {
	if a.GetFault() == skep.SiteFault_SITE_FAULT_NONE && !verdict.Responded(a) {
		return "was not checked, and the leader is too old to say why"
	}
	return verdict.Judge(verdict.Evidence{Proxy: a, ProxyMustAnswer: true}).Summary(a)
}
