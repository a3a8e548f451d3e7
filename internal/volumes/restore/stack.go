package restore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/stack/revision"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
)

// planStack returns the data of a stack to one run, with one restore for each node.
func (p *planner) planStack() error {
	p.ofStack = p.stackData()
	if err := p.chooseRun(); err != nil {
		return err
	}
	for _, group := range p.stackGroups() {
		if err := p.planGroup(group, nil, nil); err != nil {
			p.plan.Restores = nil // a part of the stack would not match the rest
			return err
		}
	}
	for _, r := range p.plan.Restores {
		r.Stack = p.request.Stack
	}
	for _, i := range coverage.All(p.s) {
		if i.Command != nil && len(i.Command.Covers) == 0 && claims.StackOf(i.Command.Service) == p.request.Stack {
			p.warn("%s is not loaded: get it with '%s'", coverage.Title(i.Name), p.fetchCommand(i.Name))
		}
	}
	p.plan.RevisionNote = p.revisionNote()
	return nil
}

// stackData returns the items that belong to the stack, and warns of the others that it uses.
func (p *planner) stackData() (items []*coverage.Item) {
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
		if i.NodeID == "" || !slices.ContainsFunc(i.Services, inStack) {
			continue
		}
		if !i.Lost() && !p.owns(i) {
			p.warn("%s is shared with services outside the stack; if it must match, restore it by name", coverage.Title(i.Name))
			continue
		}
		items = append(items, i)
	}
	return items
}

// owns reports whether only the stack uses an item, or the item is named after the stack and after none of its other users.
func (p *planner) owns(i *coverage.Item) bool {
	namedAfter := func(stack string) bool { return strings.HasPrefix(i.Name, stack+"_") }
	return !slices.ContainsFunc(i.Services, func(name string) bool {
		svc, exists := p.s.Services.Named(name)
		isOutsider := exists && claims.StackOf(svc) != p.request.Stack
		return isOutsider && (!namedAfter(p.request.Stack) || namedAfter(claims.StackOf(svc)))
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
		return fmt.Errorf("stack %.200q has no data with a backup from that time or earlier: see 'swarmctl backup ls'", p.request.Stack)
	}
	if p.run != nil {
		return nil
	}
	latest := slices.MaxFunc(slices.Concat(all...), func(a, b *skep.BackupSnapshot) int { return restic.Order(a).Compare(restic.Order(b)) })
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

// revisionNote names the last revision of the stack that was deployed successfully before the run.
func (p *planner) revisionNote() string {
	stack, at := p.request.Stack, p.run.Time.AsTime()
	forgotten := slices.ContainsFunc(coverage.Plan(p.s).GetForgotten(), func(period *skep.ForgottenPeriod) bool {
		return restic.Order(p.run).After(period.From.AsTime()) && at.Before(period.To.AsTime())
	})
	revisions := revision.List(p.s, stack)
	for _, r := range slices.Backward(revisions) {
		switch {
		case forgotten, r.Time.AsTime().After(at), r.Outcome != skep.StackRevision_SUCCEEDED:
		case r == revision.Newest(revisions):
			return fmt.Sprintf("The backup is of revision %d, which is still the latest.", r.Number)
		default:
			return fmt.Sprintf("The backup is of revision %d. To return to that too, run 'swarmctl stack rollback --to %[1]d %s'.",
				r.Number, escape.Argument(stack))
		}
	}
	return "The stack's history does not have the revision that ran at the time of the backup."
}
