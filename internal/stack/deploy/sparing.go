package deploy

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/internal/workload/depends"
	"skep/model"
)

// A database that has started with a new image has often converted its files, and the old image may damage them. This
// file chooses the services that an undo therefore spares. spared.go decides whether it reverts them after all.

// Written is a service that a failed deploy has written or removed, as its undo finds it.
type Written struct {
	// Deployed is the spec that the deploy has written, and Present the one that the service has. Both are nil after a removal.
	Deployed, Present *api.ServiceSpec
	// Target is the spec that the undo would write. It is nil if the undo removes the service, or cannot revert it.
	Target *api.ServiceSpec
	Status *skep.ServiceConvergence
	// LastReady is the spec of the newest task that has been ready, or nil.
	LastReady *api.TaskSpec
	// HasStarted is set if a task has started with the present image, and Late if one has missed its limit.
	HasStarted, Late bool
	// HasDataToItself is set if it writes to data that no other service mounts.
	HasDataToItself bool
}

// upgrade is a service to which a failed deploy has given another image.
type upgrade struct {
	Written
	name string
	data []claims.Mount
	// record is its part of the undo. It is nil if the undo cannot leave it the new image.
	record *skep.DeployedService
	failed bool
}

// sparing holds the facts from which [Spare] decides.
type sparing struct {
	undo, failed *skep.StackDeploy
	order        depends.Graph
	upgrades     []*upgrade
	// reverted names the lasting services that the deploy has changed, and that the undo can revert.
	reverted []string
}

// Spare marks the services that the new record undo leaves alone at first. written holds, by name, the services that
// the failed deploy has written. files are those of the undo, whose sites must already be in its record.
func Spare(undo, failed *skep.StackDeploy, files Files, written map[string]Written) {
	undo.UndoesCancellation = failed.Outcome == skep.StackDeploy_CANCELLED
	p := newSparing(undo, failed, files, written)
	for _, u := range p.upgrades {
		p.spareAlone(u)
	}
	for _, u := range p.upgrades {
		p.spareWriters(u)
	}
	for _, u := range p.upgrades {
		p.spareWithSite(u)
	}
	for _, u := range p.upgrades {
		p.spareIfStarted(u)
	}
}

// spareAlone spares a service for what is known of itself, whatever happens to the others.
func (p *sparing) spareAlone(u *upgrade) {
	if u.record == nil || u.failed || model.Job(u.Present) {
		return
	}
	ready := u.Status.UpToDate+u.Status.Restarting > 0
	switch {
	case ready && u.HasDataToItself:
		spare(u, skep.DeployedService_OWN_DATA)
	case u.Status.Starting > 0 && p.protectsStartOf(u):
		spare(u, skep.DeployedService_STARTING)
	}
}

// protectsStartOf reports whether u looks like a database whose conversion a cancellation could interrupt. Any other
// undo has waited for work on data.
func (p *sparing) protectsStartOf(u *upgrade) bool {
	if !p.undo.UndoesCancellation || p.runsOnce(u) {
		return false
	}
	return u.hasData() && u.isPulled() && len(site.SitesOf(u.Present)) == 0
}

// spareIfStarted marks a service that would be spared if its update had come further.
func (p *sparing) spareIfStarted(u *upgrade) {
	if u.record == nil || u.record.Spared || u.failed || !u.hasData() || p.runsOnce(u) {
		return
	}
	group := p.groupOf(u, sharesData)
	switch {
	case p.protectsStartOf(u):
		u.record.SpareReason = skep.DeployedService_STARTING
	case !slices.ContainsFunc(group, p.isBlamed):
		u.record.SpareReason = skep.DeployedService_GROUP
	default:
		return
	}
	u.record.MayBeSpared = true
	u.record.SpareGroup = group[0].name
}

// spareWriters keeps u together with the services that write to the same data.
func (p *sparing) spareWriters(u *upgrade) {
	if u.Target == nil || !u.hasData() {
		return
	}
	group := p.groupOf(u, sharesData)
	if slices.ContainsFunc(group, p.isBlamed) {
		return
	}
	if slices.ContainsFunc(group, (*upgrade).mayHaveConverted) {
		p.spareGroup(group, skep.DeployedService_GROUP)
	}
}

// spareWithSite handles the service of a site, which gets the blame also when only a service behind it is broken. The
// services that share its image or its data go with it.
func (p *sparing) spareWithSite(u *upgrade) {
	hasSite := slices.ContainsFunc(p.undo.Sites, func(st *skep.AwaitedSite) bool { return !st.Foreign && st.Service == u.name })
	if !hasSite || u.record == nil || !u.hasData() || !u.isPulled() {
		return
	}
	group := p.groupOf(u, func(a, b *upgrade) bool { return sharesData(a, b) || sharesImage(a, b) })
	if u.record.Spared && !slices.ContainsFunc(group, p.isBlamed) {
		p.spareGroup(group, skep.DeployedService_GROUP)
		return
	}
	onlyNewImageRuns := u.HasStarted && u.Status.Running == u.Status.UpToDate
	cannotRecover := func(member *upgrade) bool { return member.failed && (member.record == nil || p.runsOnce(member)) }
	if onlyNewImageRuns && !slices.ContainsFunc(group, cannotRecover) && p.revertsSomethingBehind(u, group) {
		p.spareGroup(group, skep.DeployedService_PROBATION)
	}
}

// revertsSomethingBehind reports whether the undo reverts a service outside a group that the site of u may need.
func (p *sparing) revertsSomethingBehind(u *upgrade, group []*upgrade) bool {
	dependencies := p.order.WithDependencies([]string{u.name})
	for _, name := range p.reverted {
		inGroup := slices.ContainsFunc(group, func(member *upgrade) bool { return member.name == name })
		if inGroup || ServiceOf(p.undo, name).Spared {
			continue
		}
		if slices.Contains(dependencies, name) {
			return true
		}
		// Many files lack depends_on, so whatever has listened may be a database or a cache.
		isClient := slices.Contains(p.order.WithDependencies([]string{name}), u.name)
		if slices.Contains(p.failed.Listening, name) && !isClient {
			return true
		}
	}
	return false
}

// spareGroup spares the members under one name. A member that is spared already keeps its reason.
func (p *sparing) spareGroup(group []*upgrade, reason skep.DeployedService_SpareReason) {
	for _, member := range group {
		if member.record == nil {
			continue
		}
		if !member.record.Spared && !p.runsOnce(member) {
			spare(member, reason)
		}
		if member.record.Spared {
			member.record.SpareGroup = group[0].name
		}
	}
}

func spare(u *upgrade, reason skep.DeployedService_SpareReason) {
	u.record.Spared = true
	u.record.SpareReason = reason
	u.record.SpareGroup = u.name
}

// groupOf returns u and the upgrades that are linked to it, also through others, in the order of their names. It leaves
// out the services that the undo cannot revert, such as new ones.
func (p *sparing) groupOf(u *upgrade, linked func(a, b *upgrade) bool) []*upgrade {
	group := []*upgrade{u}
	for i := 0; i < len(group); i++ {
		for _, other := range p.upgrades {
			if other.Target != nil && !slices.Contains(group, other) && linked(group[i], other) {
				group = append(group, other)
			}
		}
	}
	slices.SortFunc(group, byName)
	return group
}

// isBlamed reports whether u has failed, or another service with the same new image has.
func (p *sparing) isBlamed(u *upgrade) bool {
	return slices.ContainsFunc(p.upgrades, func(other *upgrade) bool { return other.failed && sharesImage(u, other) })
}

// runsOnce reports whether u is a migration or a job without a schedule. An undo does not run those.
func (p *sparing) runsOnce(u *upgrade) bool {
	return Member{Spec: u.Deployed}.runsOnce(p.order)
}

func newSparing(undo, failed *skep.StackDeploy, files Files, written map[string]Written) *sparing {
	p := &sparing{undo: undo, failed: failed, order: files.order()}
	for name, w := range written {
		if w.Target != nil && !(Member{Spec: w.Target}).runsOnce(p.order) {
			p.reverted = append(p.reverted, name)
		}
		if !state.FromCompose(w.Deployed) || imageOf(w.Deployed.GetTask()) == imageOf(w.Target.GetTask()) {
			continue
		}
		u := &upgrade{Written: w, name: name, data: lastingData(w.Deployed)}
		if w.Target != nil && imageOf(w.Present.GetTask()) != imageOf(w.Target.Task) {
			u.record = ServiceOf(undo, name)
		}
		u.failed = u.hasFailedIn(failed)
		p.upgrades = append(p.upgrades, u)
	}
	slices.SortFunc(p.upgrades, byName)
	return p
}

// hasFailedIn reports whether u has failed itself. The first row that matches decides.
func (u *upgrade) hasFailedIn(d *skep.StackDeploy) bool {
	rolledBack := u.Target != nil && u.record == nil
	switch {
	case FailedItself(ServiceOf(d, u.name)), rolledBack, u.Late:
		return true
	case u.Status.GetState() == skep.ServiceConvergence_FAILED:
		return true
	case u.Status.GetState() == skep.ServiceConvergence_CONVERGED, u.Status.GetStopping() > 0:
		return false
	case u.LastReady != nil && sameTask(u.LastReady, u.Present.GetTask()):
		return false // it has worked, and may only have lost its node
	}
	return d.Outcome == skep.StackDeploy_TIMED_OUT || u.Status.GetState() == skep.ServiceConvergence_STALLED
}

// mayHaveConverted reports whether a newer image than the undo's has been ready on the data of u, or is starting on it.
func (u *upgrade) mayHaveConverted() bool {
	if u.record.GetSpared() {
		return true
	}
	return u.LastReady != nil && imageOf(u.LastReady) != imageOf(u.Target.Task)
}

func (u *upgrade) hasData() bool { return len(u.data) > 0 }

// isPulled reports whether the new image comes from a registry, and not from a build of the project.
func (u *upgrade) isPulled() bool { return !state.UsesShippedImage(u.Deployed.Task) }

// lastingData returns the named volumes and the folders to which a service can write.
func lastingData(spec *api.ServiceSpec) []claims.Mount {
	return claims.LastingWrites(nil, &api.Task{Slot: 1, Spec: spec.GetTask(), ServiceAnnotations: spec.GetAnnotations()})
}

// sharesData reports whether two services can write to the same volume, or to folders of which one contains the other.
func sharesData(a, b *upgrade) bool {
	for _, x := range a.data {
		for _, y := range b.data {
			if claims.Within(x.Source, y.Source) || claims.Within(y.Source, x.Source) {
				return true
			}
		}
	}
	return false
}

// sharesImage prefers digests, because one image can have several names.
func sharesImage(a, b *upgrade) bool {
	identity := func(u *upgrade) string {
		name, digest, _ := strings.Cut(imageOf(u.Deployed.Task), "@")
		return cmp.Or(digest, name)
	}
	return identity(a) == identity(b)
}

func imageOf(task *api.TaskSpec) string { return task.GetContainer().GetImage() }

func byName(a, b *upgrade) int { return strings.Compare(a.name, b.name) }
