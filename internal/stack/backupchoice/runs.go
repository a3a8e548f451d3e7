package backupchoice

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
)

// origin is the state in which the stack was when a snapshot was made.
type origin struct {
	// revision is 0 if it is unknown.
	revision uint64
	// hasSpecs means that this revision has the specs of the requested one.
	hasSpecs bool
	// flaw says why the snapshot does not fit the requested revision, or is "".
	flaw string
	// discarded means that its data was set aside when the stack returned to an earlier state.
	discarded bool
}

// run is a backup run that has saved some of the stack's data, with the origin of its first such snapshot.
type run struct {
	origin
	snapshotID  string
	order, time time.Time
}

// runs returns the runs that have saved data of the stack, the latest first.
func (c *chooser) runs() (runs []run) {
	mounts := c.writtenMounts()
	seen := map[time.Time]bool{}
	for _, s := range c.repository.Snapshots {
		if s.Foreign || !c.isOfStack(s, mounts) {
			continue
		}
		if order := restic.RunOf(c.repository.Snapshots, s); !seen[order] {
			seen[order] = true
			runs = append(runs, run{origin: c.originOf(s), snapshotID: s.Id, order: order, time: s.Time.AsTime()})
		}
	}
	slices.Reverse(runs)
	return runs
}

// isOfStack reports whether s is of data that the stack writes to, or a dump of one of the revision's services.
func (c *chooser) isOfStack(s *skep.BackupSnapshot, mounts map[string]bool) bool {
	if coverage.IsOutput(s.Name) {
		_, service, _ := strings.Cut(s.Name, ":")
		return slices.ContainsFunc(c.target.Services, func(v *skep.StackService) bool { return v.Spec.Annotations.Name == service })
	}
	for source := range mounts {
		fixed, _, isTemplate := strings.Cut(source, "{{")
		if claims.Within(source, s.Name) || isTemplate && strings.HasPrefix(s.Name, fixed) {
			return true
		}
	}
	return c.recordedStack(s) != nil
}

// recordedStack returns what the run of s has recorded about the stack, or nil.
func (c *chooser) recordedStack(s *skep.BackupSnapshot) *skep.BackedUpStack {
	for _, stack := range s.Context.GetStacks() {
		if stack.Name == c.request.Stack {
			return stack
		}
	}
	return nil
}

// originOf is the rule table. The first rule that applies decides.
func (c *chooser) originOf(s *skep.BackupSnapshot) origin {
	stack := c.recordedStack(s)
	if stack == nil {
		stack = c.inferStack(s)
	}
	if stack == nil {
		return origin{flaw: "the revision of that time is unknown"}
	}
	isKept := slices.ContainsFunc(c.all.List(), func(r *skep.StackRevision) bool {
		return r.Number == stack.Revision && proto.Equal(r.Time, stack.DeployedAt)
	})
	if !isKept {
		return origin{flaw: "it is of a revision that the stack's history no longer has"}
	}
	o := origin{
		revision:  stack.Revision,
		hasSpecs:  c.revisions.SameSpecs(stack.Revision, c.request.Revision),
		discarded: c.returns.Discards(restic.Order(s)),
	}
	switch {
	case !o.hasSpecs:
		o.flaw = fmt.Sprintf("it is of revision %d", stack.Revision)
	case stack.AfterFailedRollback, c.revisions.FollowsFailedReturn(stack.Revision):
		o.flaw = "it was made after a failed undo or rollback, so a later version may have migrated its data"
	case stack.Differs:
		o.flaw = "it was made during a deploy, or while a service had another image"
	}
	return o
}

// inferStack judges a snapshot whose run has recorded nothing about the stack, as in release 0.10.0, by the times of the
// revisions. It returns nil if they do not tell.
func (c *chooser) inferStack(s *skep.BackupSnapshot) *skep.BackedUpStack {
	began, saved := restic.Order(s), s.Time.AsTime()
	for _, period := range coverage.Plan(c.s).GetForgotten() {
		if began.After(period.From.AsTime()) && saved.Before(period.To.AsTime()) {
			return nil // the swarm was restored, and has lost the revisions of that time
		}
	}
	var next *skep.StackRevision
	for _, r := range slices.Backward(c.revisions.List()) {
		if r.Time.AsTime().After(began) {
			next = r
			continue
		}
		if next != nil && next.Number != r.Number+1 {
			return nil // those in between are no longer kept
		}
		deployedMeanwhile := next != nil && next.Time.AsTime().Before(saved)
		return &skep.BackedUpStack{Revision: r.Number, DeployedAt: r.Time, Differs: deployedMeanwhile}
	}
	return nil
}
