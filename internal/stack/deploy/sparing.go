package deploy

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/depends"
	"skep/internal/sites/site"
	"skep/internal/state"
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
	// ThirdParty is set if its present image is a third-party one, and it is not the proxy. The pulled images of a deploy
	// user count too if the backup of that deploy has failed.
	ThirdParty bool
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

// sparingRow is a row of the table that chooses the spared services.
type sparingRow struct {
	reason skep.DeployedService_SpareReason
	// selects returns the group that stays on account of a service, or nil.
	selects func(*upgrade) []*upgrade
	// later is set if the service has yet to get that far. See [Run.spareLatecomers].
	later bool
}

// table is ordered: a service gets the reason of the first row that selects it, and is reverted if none does.
func (p *sparing) table() []sparingRow {
	return []sparingRow{
		{reason: skep.DeployedService_OWN_DATA, selects: p.readyOnOwnData},
		{reason: skep.DeployedService_STARTING, selects: p.cancelledWhileStarting},
		{reason: skep.DeployedService_GROUP, selects: p.writersOfConvertedData},
		{reason: skep.DeployedService_GROUP, selects: p.companionsOfSparedSite},
		{reason: skep.DeployedService_PROBATION, selects: p.siteThatMayOnlyLackAnother},
		{reason: skep.DeployedService_STARTING, selects: p.cancelledBeforeItsStart, later: true},
		{reason: skep.DeployedService_GROUP, selects: p.unblamedWriters, later: true},
	}
}

// Spare marks the services that the new record undo leaves alone at first. written holds, by name, the services that
// the failed deploy has written. files are those of the undo, whose sites must already be in its record.
func Spare(undo, failed *skep.StackDeploy, files Files, written map[string]Written) {
	undo.UndoesCancellation = failed.Outcome == skep.StackDeploy_CANCELLED
	p := newSparing(undo, failed, files, written)
	for _, row := range p.table() {
		p.apply(row)
	}
	p.noteUnsavedWriters(written)
	p.noteSparedOwnCode()
}

// noteSparedOwnCode lets the undo of a cancellation finish the verdict on the owner's code with the limits of the deploy.
func (p *sparing) noteSparedOwnCode() {
	for _, u := range p.upgrades {
		if p.undo.UndoesCancellation && u.record.GetSpared() {
			u.record.OwnCode = ServiceOf(p.failed, u.name).GetOwnCode()
		}
	}
}

// apply judges every service before it marks any, so that a row sees only the results of earlier rows.
func (p *sparing) apply(row sparingRow) {
	groups := make([][]*upgrade, len(p.upgrades))
	for i, u := range p.upgrades {
		groups[i] = row.selects(u)
	}
	for i, group := range groups {
		if group == nil {
			continue
		}
		if row.later {
			p.spareLater(p.upgrades[i], group, row.reason)
		} else {
			p.spareGroup(group, row.reason)
		}
	}
}

func (p *sparing) readyOnOwnData(u *upgrade) []*upgrade {
	ready := u.Status.GetUpToDate()+u.Status.GetRestarting() > 0
	if !u.mayStayAlone() || !ready || !u.HasDataToItself {
		return nil
	}
	return []*upgrade{u}
}

func (p *sparing) cancelledWhileStarting(u *upgrade) []*upgrade {
	if !u.mayStayAlone() || u.Status.Starting == 0 || !p.protectsStartOf(u) {
		return nil
	}
	return []*upgrade{u}
}

func (p *sparing) writersOfConvertedData(u *upgrade) []*upgrade {
	group := p.unblamedWriters(u)
	if !slices.ContainsFunc(group, (*upgrade).mayHaveConverted) {
		return nil
	}
	return group
}

func (p *sparing) companionsOfSparedSite(u *upgrade) []*upgrade {
	group := p.groupOfSite(u)
	if !u.record.GetSpared() || slices.ContainsFunc(group, p.isBlamed) {
		return nil
	}
	return group
}

// siteThatMayOnlyLackAnother selects the service of a site, which gets the blame also when only a service behind it is broken.
func (p *sparing) siteThatMayOnlyLackAnother(u *upgrade) []*upgrade {
	group := p.groupOfSite(u)
	if group == nil || p.companionsOfSparedSite(u) != nil {
		return nil
	}
	onlyNewImageRuns := u.HasStarted && u.Status.Running == u.Status.UpToDate
	cannotRecover := func(member *upgrade) bool { return member.failed && (member.record == nil || p.runsOnce(member)) }
	if !onlyNewImageRuns || slices.ContainsFunc(group, cannotRecover) || !p.revertsSomethingBehind(u, group) {
		return nil
	}
	return group
}

func (p *sparing) cancelledBeforeItsStart(u *upgrade) []*upgrade {
	if u.failed || !p.protectsStartOf(u) {
		return nil
	}
	return p.groupOf(u, sharesData)
}

// unblamedWriters returns u and the services that write to the same data, unless one of their images has failed.
func (p *sparing) unblamedWriters(u *upgrade) []*upgrade {
	if u.Target == nil || !u.hasData() {
		return nil
	}
	group := p.groupOf(u, sharesData)
	if slices.ContainsFunc(group, p.isBlamed) {
		return nil
	}
	return group
}

// groupOfSite returns u and the services that share its image or its data, if u serves a site and has data and a pulled
// image. Otherwise it returns nil.
func (p *sparing) groupOfSite(u *upgrade) []*upgrade {
	if !p.servesSite(u) || u.record == nil {
		return nil
	}
	if !u.hasData() || !u.isPulled() {
		return nil
	}
	return p.groupOf(u, func(a, b *upgrade) bool { return sharesData(a, b) || sharesImage(a, b) })
}

func (p *sparing) servesSite(u *upgrade) bool {
	return slices.ContainsFunc(p.undo.Sites, func(st *skep.AwaitedSite) bool { return !st.Foreign && st.Service == u.name })
}

// mayStayAlone reports whether u can be spared for what is known of itself, whatever happens to the others.
func (u *upgrade) mayStayAlone() bool { return u.record != nil && !u.failed && !model.Job(u.Present) }

// protectsStartOf reports whether u looks like a database whose conversion a cancellation could interrupt. Any other
// undo has waited for work on data.
func (p *sparing) protectsStartOf(u *upgrade) bool {
	if !p.undo.UndoesCancellation || p.runsOnce(u) {
		return false
	}
	return u.hasData() && u.isPulled() && len(site.SitesOf(u.Present)) == 0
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
		// A one-shot service that is ready on data of its own still runs.
		mayBeSpared := !p.runsOnce(member) || reason == skep.DeployedService_OWN_DATA
		if mayBeSpared && !member.record.Spared {
			member.record.Spared = true
			member.record.SpareReason = reason
		}
		if member.record.Spared {
			member.record.SpareGroup = group[0].name
		}
	}
}

// spareLater marks a service that is spared with a group, if its update comes far enough before the undo writes it.
func (p *sparing) spareLater(u *upgrade, group []*upgrade, reason skep.DeployedService_SpareReason) {
	if u.record == nil || p.runsOnce(u) {
		return
	}
	if u.record.Spared || u.record.MayBeSpared {
		return
	}
	u.record.MayBeSpared = true
	u.record.SpareReason = reason
	u.record.SpareGroup = group[0].name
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
		if !state.IsProject(w.Deployed) || imageOf(w.Deployed.GetTask()) == imageOf(w.Target.GetTask()) {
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
