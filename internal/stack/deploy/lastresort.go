package deploy

import (
	"slices"

	"skep/api/skep"
)

// An application behind nginx can be ready and broken, and only its old image repairs the site. So while a site that
// worked still fails, an undo reverts its spared services in rounds, and checks the sites again after each.

// revertForSites begins the next round, and reports whether there is one.
func (r *Run) revertForSites(checks []*siteCheck) bool {
	var newlyBroken []*skep.AwaitedSite
	probationFailed := false
	for _, c := range checks {
		if !c.broken() {
			continue
		}
		if s := r.onProbationFor(c.AwaitedSite); s != nil {
			r.revertBlamed(s)
			probationFailed = true
		}
		if historyOf(c.AwaitedSite) == workedAtStart {
			newlyBroken = append(newlyBroken, c.AwaitedSite)
		}
	}
	if probationFailed || len(newlyBroken) == 0 {
		return probationFailed
	}
	round := r.nextRound(newlyBroken)
	for _, s := range round {
		s.stopSparing()
	}
	return len(round) > 0
}

// nextRound returns the spared groups to revert for some broken sites. Each step narrows the choice, unless it would
// leave nothing.
func (r *Run) nextRound(broken []*skep.AwaitedSite) []*service {
	servesSite := func(s *service) bool {
		return slices.ContainsFunc(broken, func(st *skep.AwaitedSite) bool { return responsibleFor(st) == s.Name })
	}
	mayBeNeeded := func(s *service) bool {
		return slices.ContainsFunc(broken, func(st *skep.AwaitedSite) bool { return r.siteMayNeed(st, s) })
	}
	round := r.where(func(s *service) bool { return s.spared() && !s.keptForData() && !r.groupStillStarts(s) })

	// Unsaved data is not put at risk while a likelier culprit has to stay. A program may first write as it stops.
	for _, kept := range r.where((*service).keptForData) {
		round = filter(round, func(s *service) bool {
			keptIsLikelier := servesSite(kept) || mayBeNeeded(kept) && r.groupDependsOn(kept, s)
			return len(s.UnsavedWriters) == 0 || !keptIsLikelier
		})
	}

	// A group that shares all its data, as PHP-FPM does with nginx, comes before a database that has its data to itself.
	// It may be a database with a backup sidecar, though, so whatever is in front of it comes earlier still.
	sharing := filter(round, func(s *service) bool { return r.anyInGroup(s, mayBeNeeded) && !r.anyInGroup(s, hasOwnData) })
	if len(sharing) > 0 {
		round = narrow(round, func(s *service) bool { return r.anyInGroup(s, servesSite) })
		round = narrow(round, func(s *service) bool {
			return slices.ContainsFunc(sharing, func(other *service) bool { return s == other || r.groupDependsOn(s, other) })
		})
	}

	// A group on which another one depends waits, so that a database comes last.
	round = narrow(round, func(s *service) bool {
		return !slices.ContainsFunc(round, func(other *service) bool { return r.groupDependsOn(other, s) })
	})
	return narrow(round, func(s *service) bool { return r.anyInGroup(s, mayBeNeeded) })
}

func hasOwnData(s *service) bool { return s.sparedFor(skep.DeployedService_OWN_DATA) }

// narrow returns the preferred services, or all if none is preferred.
func narrow(services []*service, preferred func(*service) bool) []*service {
	if found := filter(services, preferred); len(found) > 0 {
		return found
	}
	return services
}

// groupDependsOn reports whether two spared services are in different groups, and the first group needs the second.
func (r *Run) groupDependsOn(s, other *service) bool {
	group := r.sparedWith(s)
	if slices.Contains(group, other) {
		return false
	}
	for _, member := range group {
		if r.anyInGroup(other, func(needed *service) bool { return r.isClientOf(member, needed) }) {
			return true
		}
	}
	return false
}

// siteMayNeed reports whether the service of a site depends on s, or s may be a database for which depends_on is missing.
func (r *Run) siteMayNeed(st *skep.AwaitedSite, s *service) bool {
	needed := r.order.WithDependencies([]string{responsibleFor(st)})
	return slices.Contains(needed, s.Name) || !slices.Contains(r.record.Portless, s.Name)
}

func (r *Run) anySiteMayNeed(s *service) bool {
	return slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool { return r.siteMayNeed(st, s) })
}

// startAwaitedBy returns a spared service whose start may be why a site fails, or "". The site's limits pause meanwhile.
func (r *Run) startAwaitedBy(st *skep.AwaitedSite) string {
	for _, s := range r.where((*service).stillStarts) {
		if r.anyInGroup(s, func(member *service) bool { return r.siteMayNeed(st, member) }) {
			return s.Name
		}
	}
	return ""
}

func (r *Run) anySiteAwaitsStart() bool {
	return slices.ContainsFunc(r.record.Sites, func(st *skep.AwaitedSite) bool { return r.startAwaitedBy(st) != "" })
}

// lastResortIsDue reports whether an undo that has stopped waiting for its services still has to check its sites. The
// first row that matches decides.
func (r *Run) lastResortIsDue() bool {
	switch {
	case !r.needsCheck(), !r.any((*service).spared):
		return false
	case r.expired() && r.anySiteAwaitsStart():
		return false
	case r.hurried() && len(r.atWork()) > 0: // the limits no longer pause, and the newer deploy supersedes this one anyway
		return false
	case r.any((*service).onProbation): // it must not stay without a verdict
		return true
	}
	return !r.any(func(s *service) bool { return s.state().unfinished() && r.anySiteMayNeed(s) })
}
