package restore

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/store/collection"
)

// planUndo exchanges the data of a restore, and of the restores that ran together with it, with the replaced copies.
func (p *planner) planUndo() error {
	all := collection.VolumeRestores().All(p.s)
	slices.SortFunc(all, func(a, b *skep.VolumeRestore) int { return strings.Compare(a.Id, b.Id) })
	found := slices.DeleteFunc(slices.Clone(all), func(r *skep.VolumeRestore) bool { return !strings.HasPrefix(r.Id, p.request.Undo) })
	if len(found) != 1 {
		return fmt.Errorf("%d restores have an ID that begins with %.64q: 'swarmctl volume restores' lists them", len(found), p.request.Undo)
	}
	if stack := found[0].Stack; found[0].OfRollback && !p.isStopped(stack) {
		return fmt.Errorf("that restore was part of a rollback, so stack %s would run its older version on the newer data: "+
			"first run 'swarmctl stack stop %s'", stack, escape.Argument(stack))
	}
	for _, r := range all {
		if r != found[0] && !arePeers(r, found[0]) {
			continue
		}
		if err := p.undo(r); err != nil {
			p.plan.Restores = nil // a part of the stack would not match the rest
			return err
		}
	}
	if len(p.plan.Restores) > 0 {
		p.noteUndo(found[0])
		return nil
	}
	for _, r := range all {
		if r.Restored && r.Undoes == found[0].Id {
			return fmt.Errorf("restore %.*s was undone by restore %.*s: see 'swarmctl volume restores'", shortID, r.Undoes, shortID, r.Id)
		}
	}
	return fmt.Errorf("restore %.*s has no replaced copy to return to: it replaced nothing, its former node was removed, or it was undone; "+
		"see 'swarmctl volume restores'", shortID, found[0].Id)
}

// noteUndo says how to match the data that an undo brings back with its code.
func (p *planner) noteUndo(undone *skep.VolumeRestore) {
	if !undone.OfRollback {
		p.noteReleases()
		return
	}
	stack := escape.Argument(undone.Stack)
	p.note("Stack %s has an older version than this data, so do not start it as it is.", undone.Stack)
	b, _ := collection.DataRollbacks().Get(p.s, state.DataRollbackID(undone.Stack))
	earlier := b.GetEarlierRestoreIds()
	at := slices.Index(earlier, undone.Id)
	if slices.Contains(b.GetRestoreIds(), undone.Id) {
		at = len(earlier)
	}
	switch {
	case at < 0 || b.FormerRevision == 0:
		p.note("Find the revision that has written the data with 'swarmctl stack history %s', and run 'swarmctl stack rollback --to N %[1]s'.", stack)
	case at > 0:
		p.note("An earlier attempt had replaced the data too. Next, run 'swarmctl volume restore --undo %.*s'.", shortID, earlier[at-1])
	default:
		p.note("To run the data with revision %d, which has written it, run 'swarmctl stack rollback --to %[1]d %s'.", b.FormerRevision, stack)
	}
}

func (p *planner) undo(earlier *skep.VolumeRestore) error {
	if earlier.Staged {
		return fmt.Errorf("the restore on node %s has not finished: see 'swarmctl volume restores'", earlier.To.Hostname)
	}
	if len(supersededBy(p.s, earlier)) > 0 {
		if _, err := transfer.MachineOf(p.s, earlier.From); err != nil {
			return fmt.Errorf("the undo needs the earlier data on node %s: %w", earlier.From.Hostname, err)
		}
		return p.planReturn(earlier)
	}
	if _, err := transfer.MachineOf(p.s, earlier.To); err != nil {
		return err
	}
	r := &skep.VolumeRestore{To: earlier.To, Stack: earlier.Stack, Undoes: earlier.Id}
	var items []*coverage.Item
	for _, d := range earlier.Data {
		kept := earlier.ReplacedCopies[d.Name]
		if kept == "" {
			p.warn("%s stays as it is, because it has no replaced copy", coverage.Title(d.Name))
			continue
		}
		if !slices.Contains(earlier.Replaced, kept) {
			return fmt.Errorf("the replaced copy %s was deleted, so the restore cannot be taken back as a whole: "+
				"copy what you need from the copies that 'swarmctl volume restores' lists", kept)
		}
		if err := copyInUse(p.s, kept); err != nil {
			return err
		}
		// The claims return to the identity that the data had before.
		before := &skep.BackupSnapshot{Name: d.Name, DataId: d.Id, Hostname: r.To.Hostname, Time: earlier.StartedAt}
		data := &skep.NodeData{Name: d.Name, Path: d.Path, Labels: d.Labels, Snapshot: before, ReplacedCopy: kept}
		r.Data = append(r.Data, data)
		named := slices.DeleteFunc(slices.Clone(p.items), func(i *coverage.Item) bool { return i.Name != d.Name })
		if at := slices.IndexFunc(named, func(i *coverage.Item) bool { return i.Node.GetId() == r.To.NodeId }); at >= 0 {
			data.Id = named[at].Id
			items = append(items, named[at])
		} else if len(named) > 0 {
			return fmt.Errorf("%s is on node %s now, and its replaced copy on node %s: move it back first",
				coverage.Title(d.Name), named[0].Hostname, r.To.Hostname)
		}
	}
	if len(r.Data) == 0 {
		return nil
	}
	if len(items) > 0 {
		if _, err := p.destination(items, nil, false); err != nil {
			return err
		}
		r.From, r.Services = r.To, servicesOf(items)
	}
	return p.add(r)
}

// inheritCopies takes the replaced copies from the restore that r has undone: they now hold what r has replaced.
func (p step) inheritCopies(r *skep.VolumeRestore) {
	if earlier, exists := collection.VolumeRestores().Get(p.Snapshot, state.VolumeRestoreID(r.Undoes)); exists && !isReturn(r) {
		earlier.Replaced, earlier.ReplacedCopies = nil, nil
		p.Put(earlier)
	}
}
