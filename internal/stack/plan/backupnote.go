package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/images/thirdparty"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/store"
)

// noteLastBackup adds a note with the age of the last backup, if a project with data gets a new image from a registry. It
// also sets whether "swarmctl up" must back the data up first (RequiresBackup), or at least tries to (BacksUpByDefault).
func noteLastBackup(caller *rights.Caller, r *apply.Request, p *Prediction, now time.Time) {
	if r.Options.Rollback || p.After == nil || !slices.ContainsFunc(r.Specs(), p.getsPulledImage) {
		return
	}
	s, atRisk := p.Before, p.ServicesAtRisk(caller, r)
	risk := "a new image may migrate the data of " + r.Options.Name
	if len(atRisk) > 0 && !isChanging(s, r.Options.Name) {
		if caller.Restricted() {
			remark.AddToStack(p.Plan, remark.Remark{Code: remark.LastBackup, Severity: remark.Note, Text: risk + ", so the leader saves it first"})
			return
		}
		p.Plan.RequiresBackup, p.Plan.BacksUpByDefault = true, true
	}
	var saved []*skep.DataBackup
	for _, i := range coverage.OfStack(s, coverage.All(s), r.Options.Name) {
		if i.Exempt() == "" {
			saved = append(saved, coverage.LastSaved(s, i))
		}
	}
	if len(saved) == 0 {
		return
	}
	p.Plan.BacksUpByDefault = p.Plan.RequiresBackup || wantsOptionalBackup(caller, r, p, saved)
	fact := "its last backup is from " + coverage.Age(slices.MinFunc(saved, coverage.BySavedAt), now) + " ago"
	switch {
	case slices.MaxFunc(saved, coverage.BySavedAt).SavedAt == nil:
		fact = "it has no backup"
	case slices.MinFunc(saved, coverage.BySavedAt).SavedAt == nil:
		fact = "some of it has no backup"
	}
	advice := "'swarmctl up --backup' saves it first"
	if coverage.Plan(s) == nil {
		advice = "after 'swarmctl backup init', " + advice
	}
	if caller.Restricted() {
		advice += ", which needs the admin role"
	}
	remark.AddToStack(p.Plan, remark.Remark{
		Code: remark.LastBackup, Severity: remark.Note,
		Text: risk + ", and " + fact,
		Next: advice,
	})
}

// isChanging reports whether a deploy or an unattended update of a stack is running. A new deploy may be the fix for the
// running change, so the new deploy requires no backup.
func isChanging(s *store.Snapshot, stack string) bool {
	if u := lookup.UpdateOf(s, stack); u != nil && u.Phase != skep.UnattendedUpdate_ENDED {
		return true
	}
	return slices.ContainsFunc(lookup.FileDeploysOf(s, stack), func(d *skep.StackDeploy) bool { return d.Phase != skep.StackDeploy_ENDED })
}

// wantsOptionalBackup reports whether "swarmctl up" tries a backup that is not required. For example, a new WordPress
// image may migrate data that belongs to the database service.
//
// The result is true if backups are on, the caller is not restricted, any service gets a new third-party image, and at
// least one of the project's backup items has been saved before. The last condition exists because a project's first
// backup can take hours. saved has the latest result for each item.
func wantsOptionalBackup(caller *rights.Caller, r *apply.Request, p *Prediction, saved []*skep.DataBackup) bool {
	if caller.Restricted() || !backupsAreOn(p) {
		return false
	}
	if slices.MaxFunc(saved, coverage.BySavedAt).SavedAt == nil {
		return false
	}
	reports := claims.NewIndex(p.Before)
	return slices.ContainsFunc(r.Specs(), func(spec *api.ServiceSpec) bool {
		written, _ := p.After.Services.Named(spec.Annotations.Name)
		return p.getsPulledImage(spec) && thirdparty.Runs(p.Before, reports, written)
	})
}

// getsPulledImage reports whether the deploy replaces the image of a project's service with another one from a registry.
func (p *Prediction) getsPulledImage(spec *api.ServiceSpec) bool {
	old, existed := p.Before.Services.Named(spec.Annotations.Name)
	written, exists := p.After.Services.Named(spec.Annotations.Name)
	if !existed || !exists || !state.IsProject(spec) {
		return false
	}
	image := written.Spec.GetTask().GetContainer().GetImage()
	return !state.IsShipped(image) && contentOf(image) != contentOf(old.Spec.GetTask().GetContainer().GetImage())
}

// contentOf returns the digest of an image, which another tag may have too, or else its name.
func contentOf(image string) string {
	name, digest, _ := strings.Cut(image, "@")
	return cmp.Or(digest, name)
}
