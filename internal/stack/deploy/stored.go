package deploy

import "skep/api/skep"

// This file translates between the terms of this package and a record, which earlier releases read and write too.

// WorkingGuests returns the IDs, by name, of the guests that have to work in the network of s. s may be nil.
func WorkingGuests(s *skep.DeployedService) map[string]string { return s.GetWorkingClients() }

func addWorkingGuest(owner *skep.DeployedService, name, id string) {
	if owner.WorkingClients == nil {
		owner.WorkingClients = map[string]string{}
	}
	owner.WorkingClients[name] = id
}

// blameGuest records that an owner fails only because one of its guests does.
func blameGuest(owner *skep.DeployedService) { owner.ClientFailed = true }

// FailedItself reports whether s has failed for another reason than a guest. s may be nil.
func FailedItself(s *skep.DeployedService) bool { return s.GetFailed() && !s.GetClientFailed() }

// siteHistory is what was known about an awaited site when its run began.
type siteHistory uint8

const (
	workedAtStart siteHistory = iota
	brokenAtStart             // it worked before the failed deploys that precede the run, so reverting a database cannot repair it
)

// brokenAtStartText stands for brokenAtStart in the field that otherwise describes the failure of another stack's site.
const brokenAtStartText = "it failed before the deploy"

// historyOf returns the history of a site, which may be nil.
func historyOf(st *skep.AwaitedSite) siteHistory {
	if st.GetFailure() == brokenAtStartText {
		return brokenAtStart
	}
	return workedAtStart
}

func setHistory(st *skep.AwaitedSite, history siteHistory) {
	st.Failure = ""
	if history == brokenAtStart {
		st.Failure = brokenAtStartText
	}
}

// siteKey identifies a site in the record without naming it, because only admins may learn about those of other stacks.
func siteKey(st *skep.AwaitedSite) string { return shortHash(st.Service + " " + st.Host) }
