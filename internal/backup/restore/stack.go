package restore

import (
	"errors"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/store/revision"
)

// planStack returns the data of a stack to one run, with one restore for each node.
func (p *planner) planStack() error {
	choose := p.chooseDeployed
	if !p.hasServices(p.request.Stack) {
		choose = p.planRemoved
	}
	err := choose()
	for _, group := range p.stackGroups() {
		if err == nil {
			err = p.planGroup(group, nil, nil)
		}
	}
	if err != nil {
		p.plan.Restores = nil // a part of the stack would not match the rest
		return err
	}
	for _, r := range p.plan.Restores {
		r.Stack = p.request.Stack
	}
	for _, i := range coverage.All(p.s) {
		if i.Command != nil && len(p.filledByLoad(i.Command)) == 0 && claims.StackOf(i.Command.Service) == p.request.Stack {
			p.warn("%s is not loaded: get it with '%s'", coverage.Title(i.Name), p.fetchCommand(i.Name))
		}
	}
	return nil
}

// chooseDeployed chooses the data and the run for a stack that has services.
func (p *planner) chooseDeployed() error {
	p.includeStackData()
	if err := p.chooseRun(); err != nil {
		return err
	}
	p.plan.RevisionNote = p.revisionNote(p.request.Stack, p.run)
	return p.refuseUnloadable()
}

// includeStackData calls include for the items that the stack uses.
func (p *planner) includeStackData() {
	stack, former := p.request.Stack, map[string]bool{} // a rollback brings removed services back
	for _, r := range revision.List(p.s, stack) {
		content, _ := revision.Content(p.s, stack, r) // nil if it was not kept
		for _, svc := range content.GetServices() {
			former[svc.Spec.Annotations.Name] = true
		}
	}
	inStack := func(name string) bool {
		svc, exists := p.s.Services.Named(name)
		return claims.StackOf(svc) == stack || !exists && former[name]
	}
	for _, i := range p.items {
		if i.NodeID != "" && slices.ContainsFunc(i.Services, inStack) && !slices.Contains(p.except, i.Name) {
			p.include(i)
		}
	}
}

// include adds an item to the stack's data if it belongs to the stack, and otherwise warns.
func (p *planner) include(i *coverage.Item) {
	if !i.Lost() && !p.owns(i) {
		p.warn("%s is shared with services outside the stack; if it must match, restore it by name", coverage.Title(i.Name))
		return
	}
	p.ofStack = append(p.ofStack, i)
}

// owns reports whether only the stack uses an item, or the item is named after the stack and after none of its other users.
func (p *planner) owns(i *coverage.Item) bool {
	return !slices.ContainsFunc(i.Services, func(name string) bool {
		svc, exists := p.s.Services.Named(name)
		isOutsider := exists && claims.StackOf(svc) != p.request.Stack
		return isOutsider && (!namedAfter(i.Name, p.request.Stack) || namedAfter(i.Name, claims.StackOf(svc)))
	})
}

// stackGroups returns, for each node, the stack's data and all that services connect to it.
func (p *planner) stackGroups() (groups [][]*coverage.Item) {
	for _, group := range coverage.Groups(p.items) {
		if !slices.ContainsFunc(group, func(i *coverage.Item) bool { return slices.Contains(p.ofStack, i) }) {
			continue
		}
		if at := slices.IndexFunc(groups, func(g []*coverage.Item) bool { return g[0].NodeID == group[0].NodeID }); at >= 0 {
			groups[at] = append(groups[at], group...)
		} else {
			groups = append(groups, group)
		}
	}
	return groups
}

// chooseRun limits the plan to the latest run that saved all of the stack's data, unless the request has chosen one.
func (p *planner) chooseRun() error {
	var all [][]*skep.BackupSnapshot
	for _, i := range p.ofStack {
		switch series, err := p.seriesOf(i); {
		case i.Off, errors.Is(err, errNoBackup), p.coveredElsewhere(i) != nil:
		case err != nil:
			return err
		default:
			all = append(all, series)
		}
	}
	if len(all) == 0 {
		return p.errNoData()
	}
	if p.run != nil {
		return nil
	}
	latest := slices.MaxFunc(slices.Concat(all...), byOrder)
	complete := slices.Clone(all[0])
	for _, series := range all {
		complete = slices.DeleteFunc(complete, func(run *skep.BackupSnapshot) bool {
			return !slices.ContainsFunc(series, func(s *skep.BackupSnapshot) bool { return p.sameRun(s, run) })
		})
	}
	if len(complete) > 0 && !p.sameRun(last(complete), latest) {
		p.warn("the later run of %s saved only a part of the stack; to use it anyway, add --snapshot %.*s",
			timeText(latest.Time.AsTime()), shortID, latest.Id)
		latest = last(complete)
	}
	p.limitTo(latest)
	return nil
}

func (p *planner) errNoData() error {
	return fmt.Errorf("stack %.200q has no data with a backup from that time or earlier: see 'swarmctl backup ls --all'", p.request.Stack)
}

// keep reports data of the stack that the run cannot restore. That is no failure if it was only added since.
func (p *planner) keep(i *coverage.Item, why error) {
	manifest := p.manifestOf(p.run.GetMark())
	existed := slices.ContainsFunc(manifest.GetData(), func(saved *skep.DataBackup) bool {
		hadNoData := imagevolume.IsProvisional(saved.Name) && saved.Exempt != ""
		return saved.Name == i.Name && !hadNoData
	})
	if manifest == nil || existed || !errors.Is(why, errNoBackup) {
		p.refuse(fmt.Errorf("%s stays as it is: %w", coverage.Title(i.Name), why))
		return
	}
	for _, saved := range manifest.Data {
		sameUser := slices.ContainsFunc(saved.Services, func(name string) bool { return slices.Contains(i.Services, name) })
		wasInStack := sameUser || p.ownershipOf(saved) != notOwned
		stillUsed := slices.ContainsFunc(coverage.All(p.s), func(o *coverage.Item) bool {
			return o.Name == saved.Name && (len(o.Claims) == 0 || p.mountOf(o) != nil)
		})
		if saved.SnapshotId != "" && wasInStack && !stillUsed {
			p.refuse(fmt.Errorf("%s stays as it is, but has replaced %s of that run: roll the stack back, and restore it again",
				coverage.Title(i.Name), coverage.Title(saved.Name)))
			return
		}
	}
	p.note("The stack got %s after that backup, so it stays as it is.", coverage.Title(i.Name))
}
