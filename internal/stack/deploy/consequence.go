package deploy

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/health/verdict"
)

// consequence is what a broken site means for a deploy.
type consequence int

const (
	failsAndIsUndone consequence = iota
	onlyWarns
	notUpYet // scripts run the first migration after the deploy
	failsAndStays
)

// consequenceOf is an ordered table: the first row that matches decides.
func (r *Run) consequenceOf(c *siteCheck) consequence {
	mayLackMigration := c.latest.Row == verdict.ServerError || c.latest.Row == verdict.NoPort
	switch {
	case c.worked:
		return failsAndIsUndone
	case r.byName[c.Service] == nil:
		return onlyWarns
	case mayLackMigration && !c.latest.HasWorked && !c.latest.Named:
		return notUpYet
	}
	return failsAndStays
}

// judgeSites ends the check, and stores its results. The sites that worked and have not passed stay in the record.
func (r *Run) judgeSites() {
	checks := r.checks
	r.checks, r.awaitsSites, r.record.FailingSites = nil, false, nil
	newlyBroken := func(c *siteCheck) bool { return c.broken() && c.Failure != failedBefore }
	if slices.ContainsFunc(checks, newlyBroken) && r.revertSpared() {
		return
	}
	r.record.Sites, r.record.CheckedSites = nil, nil
	r.record.SitesChecked, r.unsaved = true, true
	var first *siteCheck // those that worked come first
	for _, c := range checks {
		if c.worked && (c.fails() || !c.final) {
			r.record.Sites = append(r.record.Sites, c.AwaitedSite)
		}
		if c.final && c.latest.Site != nil && r.storeResult(c) == skep.CheckedSite_BROKEN {
			first = cmp.Or(first, c)
			r.markFailed(c)
		}
	}
	if first == nil {
		return
	}
	name := responsibleFor(first.AwaitedSite)
	switch {
	case r.undoes(), !r.changesAny():
		r.setOutcome(skep.StackDeploy_FAILED, r.causeOf(first), name)
	case first.worked:
		r.stopFor(skep.StackDeploy_FAILED, r.causeOf(first), name)
	default:
		r.record.Outcome, r.record.Cause, r.record.FailedService = skep.StackDeploy_FAILED, r.causeOf(first), name
		r.describe(r.record, r.observedAt)
		r.enter(skep.StackDeploy_ENDED)
	}
}

// storeResult adds the verdict on a site to the record. Only admins may learn about the sites of other stacks.
func (r *Run) storeResult(c *siteCheck) skep.CheckedSite_Result {
	result := c.latest.Site
	if c.fails() {
		words := "does not work: "
		result.Result, result.Baseline = skep.CheckedSite_BROKEN, c.Baseline
		switch r.consequenceOf(c) {
		case failsAndIsUndone:
			words = "no longer works: "
		case onlyWarns:
			result.Result, result.TaskId = skep.CheckedSite_TOLERATED, ""
		case notUpYet:
			result.Result, words = skep.CheckedSite_TOLERATED, "is not up yet: "
		case failsAndStays:
		}
		result.Text = words + c.latest.Cause
	}
	note := c.latest.Name + " " + result.Text
	switch {
	case !c.Foreign:
		r.record.CheckedSites = append(r.record.CheckedSites, result)
	case c.fails():
		c.Failure = note
	default:
		note = "a site of another stack " + result.Text
	}
	printed := r.record.Options.GetUp() && !c.Foreign
	if result.Result == skep.CheckedSite_NOT_CHECKED && !printed && !slices.Contains(r.record.Notes, note) {
		r.record.Notes = append(r.record.Notes, note)
	}
	return result.Result
}

func (r *Run) markFailed(c *siteCheck) {
	s := r.byName[responsibleFor(c.AwaitedSite)] // nil if an undo does not write it
	if s == nil || s.Failed {
		return
	}
	s.Failed, s.Finished, s.Text = true, false, "has a site that does not work"
	if !s.Changed {
		for _, suspect := range r.suspects(c.AwaitedSite) {
			suspect.Suspected = true
		}
	}
	if !c.Foreign {
		s.FailedTaskId = c.latest.Site.TaskId
	}
}

// causeOf returns a line with the failure of a site, and one with the next step.
func (r *Run) causeOf(c *siteCheck) string {
	if c.Foreign {
		return "a site of another stack no longer works behind this proxy\nSee 'swarmctl service logs " + c.Proxy + "'."
	}
	next := cmp.Or(c.latest.Advice, "see 'swarmctl service logs "+c.Service+"'")
	behind := r.behind(c.Service)
	i := slices.IndexFunc(behind, func(name string) bool { return r.byName[name] != nil && r.byName[name].Changed })
	if i > 0 && c.latest.Row != verdict.Unexpected {
		next = fmt.Sprintf("see 'swarmctl service logs %s', because this deploy changed that dependency", behind[i])
	}
	cause := fmt.Sprintf("%s %s\nNext: %s; %s.", c.latest.Name, c.latest.Site.Text, next, verdict.TurnOff)
	if s := r.byName[c.Service]; c.latest.Avoidable && s != nil && s.Changed {
		cause += "\n" + verdict.UseStartFirst
	}
	return cause
}
