package deploy

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
)

// failedBefore is the failure of a site that did not work when the deploy began. Reverting a database cannot repair it.
const failedBefore = "it failed before the deploy"

func isRoute(f *skep.FieldChange) bool {
	return strings.HasPrefix(strings.ToLower(f.Path), "deploy.labels.traefik.")
}

// ExpectSites chooses the sites that have to answer at the end. Those are the working ones if the run changes anything,
// and the ones that the previous deploy has not seen working again. Otherwise a retry would turn a failure into a success.
func (r *Run) ExpectSites(working, owed []*skep.AwaitedSite) {
	for _, st := range owed {
		st.Failure = failedBefore
	}
	for _, st := range slices.Concat(owed, working) {
		if proxy := r.byName[st.Proxy]; proxy == nil || !proxy.Changed {
			st.Proxy = ""
		}
		affected := r.changesAny() || r.record.Options.GetUp()
		if st.Foreign {
			affected = st.Proxy != ""
		}
		known := r.expected(st)
		if known == nil {
			if affected || st.Failure == failedBefore {
				r.record.Sites = append(r.record.Sites, st)
			}
			continue
		}
		known.FormerService = cmp.Or(st.FormerService, known.FormerService)
		if st.Failure == "" {
			known.Failure, known.Baseline = "", st.Baseline
		}
	}
}

// expected returns the entry of the record for a site, or nil.
func (r *Run) expected(st *skep.AwaitedSite) *skep.AwaitedSite {
	for _, known := range r.record.Sites {
		if st.Service == known.Service && st.Host == known.Host {
			return known
		}
	}
	return nil
}

// MayHaveBroken reports whether the change that an earlier deploy made to a service may be why one of its sites still
// failed when this run began. If that deploy changed the site's service or its dependencies, no other service is suspected.
func (r *Run) MayHaveBroken(earlier *skep.StackDeploy, name string, st *skep.AwaitedSite) bool {
	if st.Foreign || r.expected(st).GetFailure() != failedBefore {
		return false
	}
	behind, touched := r.behind(st.Service), Touched(earlier)
	return slices.Contains(behind, name) || !slices.ContainsFunc(behind, func(other string) bool { return touched[other] })
}

// changesAny decides whether the run can break a site, because many files lack the depends_on that would say so.
func (r *Run) changesAny() bool { return r.any(func(s *service) bool { return s.Changed }) }

// prunesBeforeCheck reports whether a site has moved to a new service, and the old one could still answer for it.
func (r *Run) prunesBeforeCheck() bool {
	if !r.awaitsSites || r.record.PrunedAt != nil {
		return false
	}
	return slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool {
		_, unpruned := r.record.Unpruned[st.FormerService]
		return unpruned
	})
}

// behind returns a service and all that it depends on, such as the application behind nginx, the nearest first.
func (r *Run) behind(name string) []string {
	order := Dependencies{}
	for _, s := range r.services {
		order[s.Name] = s.declared.DependsOn
	}
	return order.WithDependencies([]string{name})
}

// responsibleFor returns the service of the deploy's own stack that answers for a site.
func responsibleFor(st *skep.AwaitedSite) string {
	if st.Foreign {
		return st.Proxy
	}
	return st.Service
}

// ReroutedAt returns when the run last changed Traefik's labels. A route can use the labels of any service.
func (r *Run) ReroutedAt() time.Time {
	last := r.record.PrunedAt.AsTime()
	for _, s := range r.services {
		if s.Rerouted && s.WrittenAt.AsTime().After(last) {
			last = s.WrittenAt.AsTime()
		}
	}
	return last
}
