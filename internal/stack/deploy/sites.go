package deploy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/state"
)

func isRoute(f *skep.FieldChange) bool {
	return strings.HasPrefix(strings.ToLower(f.Path), "deploy.labels.traefik.")
}

// ExpectSites chooses the sites that have to answer at the end. Those are the working ones if the run changes anything,
// and the ones that the previous deploy has not seen working again. Otherwise a retry would turn a failure into a success.
func (r *Run) ExpectSites(working, owed []*skep.AwaitedSite) {
	for _, st := range slices.Concat(owed, working) {
		s := r.byName[st.Service]
		listed := slices.ContainsFunc(r.record.Sites, func(other *skep.AwaitedSite) bool { return proto.Equal(st, other) })
		if s != nil && !listed && (slices.Contains(owed, st) || r.changesAny()) {
			r.record.Sites = append(r.record.Sites, st)
		}
	}
}

// changesAny decides whether the run can break a site, because many files lack the depends_on that would say so.
func (r *Run) changesAny() bool { return r.any(func(s *service) bool { return s.Changed }) }

// prunesBeforeCheck reports whether a site has moved to a new service, and the old one could still answer for it.
func (r *Run) prunesBeforeCheck() bool {
	if !r.awaitsSites || len(r.record.Unpruned) == 0 || !r.prunedAt.IsZero() {
		return false
	}
	return r.any(func(s *service) bool { return s.Action == skep.StackChange_CREATE && r.awaitsSiteOf(s) })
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
	return r.awaitsSites && slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool { return st.Service == s.Name })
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
	sites := r.record.Sites
	r.record.Sites = nil
	r.awaitsSites, r.sitesChecked, r.unsaved = false, true, true
	for i, verdict := range verdicts {
		if verdict.Note != "" {
			r.record.Notes = append(r.record.Notes, verdict.Note)
		}
		if verdict.Failure != "" {
			r.record.Sites = append(r.record.Sites, sites[i])
			r.siteFailed(sites[i].Service, verdict)
		}
	}
}

func (r *Run) siteFailed(name string, verdict site.Verdict) {
	s := r.byName[name] // nil if an undo does not write it
	changed := r.changeBehind(s, map[*service]bool{})
	advice := "Check its Traefik labels, and see 'swarmctl service logs " + name + "'."
	if changed != nil && changed != s {
		advice = fmt.Sprintf("It depends on %s, which this deploy changed: see 'swarmctl service logs %[1]s'.", changed.Name)
	}
	cause := fmt.Sprintf("%s\n%s If that answer is intended, give %s the label %s=off.", verdict.Failure, advice, name, state.SiteCheckLabel)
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
