package deploy

import (
	"cmp"
	"slices"
	"strings"

	"skep/api/skep"
)

// This file chooses the sites that a deploy answers for. check.go requests them, sitetimer.go says when the verdict on
// one is final, and consequence.go what it means.

func isRoute(f *skep.FieldChange) bool {
	return strings.HasPrefix(strings.ToLower(f.Path), "deploy.labels.traefik.")
}

// ExpectSites chooses the sites that have to answer at the end of the new deploy d. Those are the working ones if it can
// affect them, and the ones that the previous deploy has not seen working again. Otherwise a retry would turn a failure
// into a success.
func ExpectSites(d *skep.StackDeploy, working, owed []*skep.AwaitedSite) {
	for _, st := range owed {
		setHistory(st, brokenAtStart)
	}
	for _, st := range slices.Concat(owed, working) {
		if !ServiceOf(d, st.Proxy).GetChanged() {
			st.Proxy = ""
		}
		known := awaitedSite(d, st)
		if known == nil {
			if historyOf(st) == brokenAtStart || mayAffect(d, st) {
				d.Sites = append(d.Sites, st)
			}
			continue
		}
		known.FormerService = cmp.Or(st.FormerService, known.FormerService)
		if historyOf(st) == workedAtStart {
			setHistory(known, workedAtStart)
			known.Baseline = st.Baseline
		}
	}
}

// mayAffect counts any change, because many files lack the depends_on that would say what a site needs.
func mayAffect(d *skep.StackDeploy, st *skep.AwaitedSite) bool {
	if st.Foreign {
		return st.Proxy != ""
	}
	return changesAny(d) || d.Options.GetUp()
}

func changesAny(d *skep.StackDeploy) bool {
	return slices.ContainsFunc(d.Services, (*skep.DeployedService).GetChanged)
}

// awaitedSite returns the entry of d for a site, or nil.
func awaitedSite(d *skep.StackDeploy, st *skep.AwaitedSite) *skep.AwaitedSite {
	for _, known := range d.Sites {
		if st.Service == known.Service && st.Host == known.Host {
			return known
		}
	}
	return nil
}

// MayHaveBroken reports whether the change that an earlier deploy made to a service may be why one of its sites still
// failed when this run began. If that deploy changed the site's service or its dependencies, no other service is suspected.
func (r *Run) MayHaveBroken(earlier *skep.StackDeploy, name string, st *skep.AwaitedSite) bool {
	if st.Foreign || historyOf(awaitedSite(r.record, st)) != brokenAtStart {
		return false
	}
	behind, touched := r.behind(st.Service), Touched(earlier)
	if slices.Contains(behind, name) {
		return true
	}
	return !slices.ContainsFunc(behind, func(other string) bool { return touched[other] })
}

// responsibleFor returns the service of the deploy's own stack that answers for a site.
func responsibleFor(st *skep.AwaitedSite) string {
	if st.Foreign {
		return st.Proxy
	}
	return st.Service
}
