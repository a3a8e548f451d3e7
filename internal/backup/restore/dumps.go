package restore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
)

// planLoads adds to r the dumps that a restore of a group loads. It returns the snapshot for each volume that they
// cover, which is nil if a load does not fill it. The arguments are those of [planner.planGroup].
func (p *planner) planLoads(
	r *skep.VolumeRestore, group []*coverage.Item, named *coverage.Item, snapshot *skep.BackupSnapshot,
) (map[*coverage.Item]*skep.BackupSnapshot, error) {
	covered := map[*coverage.Item]*skep.BackupSnapshot{}
	to, _ := p.s.Nodes.Get(r.To.NodeId)
	present := func(i *coverage.Item) bool { return i.Node == to && !i.Lost() }
	for _, source := range group {
		if source.Output == nil || source != source.Output.Command.Source {
			continue
		}
		command := source.Output.Command
		written := p.filledByLoad(command)
		dump, requested := snapshot, true
		if !slices.Contains(command.Covers, named) {
			dump, requested = p.backupOf(command.Covers, snapshot), slices.Contains(p.ofStack, source)
		}
		absent := slices.DeleteFunc(slices.Clone(written), present)
		switch {
		case !containsOutput(dump):
			continue
		case len(written) == 0 && dump != snapshot: // the database itself is saved as files
			for _, i := range command.Covers {
				covered[i] = nil
			}
			continue
		case !source.Loadable(), len(written) == 0, !requested && len(absent) == 0:
			continue
		case !requested && len(absent) < len(written):
			return nil, fmt.Errorf("%s is lost, and its dump also replaces volumes that are not: to load it, run 'swarmctl volume restore %s'",
				coverage.Title(absent[0].Name), escape.Argument(source.Name))
		case to.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE:
			return nil, fmt.Errorf("node %s takes no new tasks, so it cannot load a dump: make it active, or choose another node with --to", r.To.Hostname)
		case dump != snapshot:
			p.warnAbout(dump, source)
			p.warnIfBeforeRun(dump)
		}
		load := &skep.DumpLoad{Service: command.Service.Spec.Annotations.Name, Slot: command.Slots[0]}
		for _, i := range command.Covers {
			covered[i] = nil
		}
		for _, i := range written {
			load.Volumes = append(load.Volumes, i.Name)
			covered[i] = proto.CloneOf(dump)
			if i.Name != dump.Name { // each volume keeps an identity of its own
				covered[i].Name, covered[i].DataId = i.Name, i.Id
			}
		}
		r.Loads = append(r.Loads, load)
	}
	return covered, nil
}

// filledByLoad returns the covered volumes that may hold the database. An excluded one counts only if no other does.
func (p *planner) filledByLoad(command *coverage.Command) []*coverage.Item {
	var included, excluded []*coverage.Item
	for _, i := range command.Covers {
		switch m := p.mountOf(i); {
		case m == nil, m.Readonly, containsSocketsOrLogs(m.Target):
		case claims.Excluded(command.Service, m):
			excluded = append(excluded, i)
		default:
			included = append(included, i)
		}
	}
	if len(included) == 0 {
		return excluded
	}
	return included
}

// mountOf returns a mount by which the spec of a service has a claimed item, or nil.
func (p *planner) mountOf(i *coverage.Item) *api.Mount {
	for _, c := range i.Claims {
		svc, _ := p.s.Services.Named(c.Service)
		if m := claims.MountOf(svc, c); slices.Contains(svc.GetSpec().GetTask().GetContainer().GetMounts(), m) {
			return m
		}
	}
	return nil
}

// backupOf returns the snapshot of any of some items that goes with another one, or else the latest. It may be nil.
func (p *planner) backupOf(items []*coverage.Item, with *skep.BackupSnapshot) *skep.BackupSnapshot {
	var all []*skep.BackupSnapshot
	for _, i := range items {
		series, _ := p.seriesOf(i) // the plan of the item itself reports the error
		all = append(all, series...)
	}
	switch {
	case len(all) == 0:
		return nil
	case with != nil:
		return nearest(all, with)
	}
	return slices.MaxFunc(all, byOrder)
}

func byOrder(a, b *skep.BackupSnapshot) int { return restic.Order(a).Compare(restic.Order(b)) }

// adoptDumps lets each volume find the earlier dumps of its service.
func (p *planner) adoptDumps() {
	all := coverage.WithEarlierDumps(p.items, p.snapshots)
	p.adopted = slices.DeleteFunc(slices.Clone(all), func(s *skep.BackupSnapshot) bool { return slices.Contains(p.snapshots, s) })
	p.snapshots = all
}

// passedOver reports whether s is an earlier dump that is no default for an item, because the item has backups of its
// own. item may be nil.
func (p *planner) passedOver(s *skep.BackupSnapshot, item *coverage.Item) bool {
	return item != nil && slices.Contains(p.adopted, s) && len(p.series(item.Name, item.Id)) > 0
}

// warnOfEarlierDump warns if the default for an item, which may be nil, passes over the data that it has replaced.
func (p *planner) warnOfEarlierDump(chosen *skep.BackupSnapshot, item *coverage.Item) {
	own := p.series(chosen.Name, chosen.DataId)
	for _, s := range slices.Backward(p.adopted) {
		if s.Name != chosen.Name || !p.passedOver(s, item) {
			continue
		}
		if !s.Foreign && restic.Order(s).Before(p.since(own)) {
			p.warn("snapshot %.*s is of a %s that began empty; the last dump of the earlier data is %s: to restore that, run '%s%s'",
				shortID, chosen.Id, coverage.Title(chosen.Name), describeSnapshot(s), restoreCommand(s), p.asFlag(s, item))
			return
		}
	}
}

// refuseUnloadable returns an error if the run has only a dump of some of the stack's data, and no command loads it.
// The stack would otherwise start with the files of the run and the database of today.
func (p *planner) refuseUnloadable() error {
	var advice, commands []string
	for _, i := range p.ofStack {
		switch s := p.backupOf([]*coverage.Item{i}, nil); {
		case s == nil, i.Off, p.coveredElsewhere(i) != nil:
		case !containsOutput(s):
			commands = append(commands, restoreCommand(s))
		case i.Output != nil && len(p.filledByLoad(i.Output.Command)) == 0:
		case !i.Loadable():
			advice = append(advice, fmt.Sprintf("the backup of %s is a dump: %s", coverage.Title(i.Name), p.howToLoad(i)))
		}
	}
	if len(advice) == 0 {
		return nil
	}
	if len(commands) > 0 {
		advice = append(advice, "to restore only the files, which will not match the database, run: "+strings.Join(commands, " && "))
	}
	return errors.New(strings.Join(advice, "\n  "))
}

func restoreCommand(s *skep.BackupSnapshot) string {
	return fmt.Sprintf("swarmctl volume restore %s --snapshot %.*s", escape.Argument(s.Name), shortID, s.Id)
}

// howToLoad says what to do about an item whose backup is a dump that the plan does not load.
func (p *planner) howToLoad(i *coverage.Item) string {
	if i.Output == nil || i.Loadable() {
		return fmt.Sprintf("to get it as a file, run '%s'", p.fetchCommand(i.Name))
	}
	return coverage.LoadAdvice(i.Output)
}

// awaitLoads makes the restores of a stack wait for each other if one of them loads a dump. The application would
// otherwise start, and fail, long before its database.
func (p *planner) awaitLoads() {
	loading := map[string]bool{}
	for _, r := range p.plan.Restores {
		if len(r.Loads) > 0 {
			loading[stackOf(p.s, r.Services)] = true
		}
	}
	for _, r := range p.plan.Restores {
		if stack := stackOf(p.s, r.Services); loading[stack] {
			r.Stack = stack
		}
	}
}
