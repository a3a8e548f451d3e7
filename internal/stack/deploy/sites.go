package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/state"
)

// failedBefore is the failure of a site that did not work when the deploy began. Reverting a database cannot repair it.
const failedBefore = "it failed before the deploy"

func isRoute(f *skep.FieldChange) bool {
	return strings.HasPrefix(strings.ToLower(f.Path), "deploy.labels.traefik.")
}

// ExpectSites chooses the sites that have to answer at the end. Those are the working ones if the run changes anything,
// and the ones that the previous deploy has not seen working again. Otherwise a retry would turn a failure into a success.
func (r *Run) ExpectSites(working, owed []*skep.AwaitedSite) {
	for _, st := range slices.Concat(owed, working) {
		if proxy := r.byName[st.Proxy]; proxy == nil || !proxy.Changed {
			st.Proxy = ""
		}
		affected := r.changesAny() && (!st.Foreign || st.Proxy != "")
		i := slices.IndexFunc(r.record.Sites, func(other *skep.AwaitedSite) bool { return st.Service == other.Service && st.Host == other.Host })
		switch {
		case i >= 0:
			r.record.Sites[i].FormerService = cmp.Or(st.FormerService, r.record.Sites[i].FormerService)
			if !slices.Contains(owed, st) {
				r.record.Sites[i].Failure = ""
			}
		case slices.Contains(owed, st):
			st.Failure = failedBefore
			r.record.Sites = append(r.record.Sites, st)
		case affected:
			r.record.Sites = append(r.record.Sites, st)
		}
	}
}

// changesAny decides whether the run can break a site, because many files lack the depends_on that would say so.
func (r *Run) changesAny() bool { return r.any(func(s *service) bool { return s.Changed }) }

// prunesBeforeCheck reports whether a site has moved to a new service, and the old one could still answer for it.
func (r *Run) prunesBeforeCheck() bool {
	if !r.awaitsSites || !r.prunedAt.IsZero() {
		return false
	}
	return slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool {
		_, unpruned := r.record.Unpruned[st.FormerService]
		return unpruned
	})
}

// changeBehind returns s if the run changes it, or else a changed service that s depends on, such as the application
// behind nginx. It returns nil if there is none.
func (r *Run) changeBehind(s *service, visited map[*service]bool) *service {
	if s == nil || visited[s] {
		return nil
	}
	if s.Changed {
		return s
	}
	visited[s] = true
	for _, d := range s.declared.DependsOn {
		if changed := r.changeBehind(r.byName[d.Service], visited); changed != nil {
			return changed
		}
	}
	return nil
}

// finishWriting goes on to pruning, once the sites are checked. That check has its own time limit.
func (r *Run) finishWriting() {
	r.awaitsSites = len(r.record.Sites) > 0 && !r.sitesChecked
	if !r.awaitsSites {
		r.enter(skep.StackDeploy_PRUNING)
	}
}

// AwaitsSites reports whether the run waits only for [Run.JudgeSites].
func (r *Run) AwaitsSites() bool { return r.awaitsSites && !Decided(r.record) }

func (r *Run) awaitsSiteOf(s *service) bool {
	return r.awaitsSites && slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool { return r.showsSite(s, st) })
}

// showsSite reports whether the progress of s includes a site. An undo may lack the site's own service.
func (r *Run) showsSite(s *service, st *skep.AwaitedSite) bool {
	return s == cmp.Or(r.byName[responsibleFor(st)], r.services[0])
}

// responsibleFor returns the service of the deploy's own stack that answers for a site.
func responsibleFor(st *skep.AwaitedSite) string {
	if st.Foreign {
		return st.Proxy
	}
	return st.Service
}

// NoteSites takes the verdicts of the check in progress, or nil if there is none.
func (r *Run) NoteSites(verdicts []site.Verdict) { r.verdicts = verdicts }

func siteFails(v site.Verdict) bool { return v.Failure != "" }

func (r *Run) siteProgress(s *service) (string, *skep.Wait) {
	const text = "waits for its site to answer"
	for i, v := range r.verdicts {
		switch {
		case v.Seen == "" || !r.showsSite(s, r.record.Sites[i]):
		case !v.Deadline.IsZero():
			return text + "; " + v.Seen, &skep.Wait{Deadline: timestamppb.New(v.Deadline)}
		case len(r.atWork()) > 0:
			return text + "; " + v.Seen + "; " + r.atWork()[0] + " is at work on its data", nil
		}
	}
	return text, nil
}

// ReroutedAt returns when the run last changed Traefik's labels, or the zero time. A route can use the labels of any service.
func (r *Run) ReroutedAt() time.Time {
	last := r.prunedAt
	for _, s := range r.services {
		if s.Rerouted && s.WrittenAt.AsTime().After(last) {
			last = s.WrittenAt.AsTime()
		}
	}
	return last
}

// JudgeSites takes a verdict for each site of the record.
func (r *Run) JudgeSites(verdicts []site.Verdict) {
	r.verdicts = nil
	for i, verdict := range verdicts {
		if siteFails(verdict) && r.record.Sites[i].Failure != failedBefore && r.revertSpared() {
			r.awaitsSites = false
			return
		}
	}
	sites := r.record.Sites
	r.record.Sites = nil
	r.awaitsSites, r.sitesChecked, r.unsaved = false, true, true
	for i, verdict := range verdicts {
		if sites[i].Foreign {
			sites[i].Failure = verdict.Failure
			verdict = anonymous(verdict)
		}
		if verdict.Note != "" && !slices.Contains(r.record.Notes, verdict.Note) {
			r.record.Notes = append(r.record.Notes, verdict.Note)
		}
		if verdict.Failure != "" {
			r.record.Sites = append(r.record.Sites, sites[i])
			r.siteFailed(sites[i], verdict)
		}
	}
}

// anonymous returns the verdict on a site of another stack as a deploy user may see it.
func anonymous(v site.Verdict) (hidden site.Verdict) {
	if v.Failure != "" {
		hidden.Failure = "a site of another stack no longer works behind this proxy"
	}
	if v.Note != "" {
		hidden.Note = "a site of another stack was not checked"
	}
	return hidden
}

func (r *Run) siteFailed(st *skep.AwaitedSite, verdict site.Verdict) {
	name := responsibleFor(st)
	s := r.byName[name] // nil if an undo does not write it
	changed := r.changeBehind(s, map[*service]bool{})
	advice := "Check its Traefik labels, and see 'swarmctl service logs " + name + "'."
	if changed != nil && changed != s {
		advice = fmt.Sprintf("It depends on %s, which this deploy changed: see 'swarmctl service logs %[1]s'.", changed.Name)
	}
	cause := fmt.Sprintf("%s\n%s If that answer is intended, give %s the label %s=off.", verdict.Failure, advice, name, state.SiteCheckLabel)
	if st.Foreign {
		cause = verdict.Failure + "\nSee 'swarmctl service logs " + name + "'."
	}
	if s != nil && !s.Failed {
		s.Failed, s.Finished = true, false
		s.Text, s.FailedTaskId = "has a site that no longer works", verdict.TaskID
	}
	if !r.undoes() && !Decided(r.record) && r.changesAny() {
		r.stopFor(skep.StackDeploy_FAILED, cause, name)
		return
	}
	r.setOutcome(skep.StackDeploy_FAILED, cause, name)
}
