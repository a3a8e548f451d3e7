package healthreport

import (
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// unrestored returns the data that a restored swarm lacks, and that 'volume restore --all' would bring back.
func unrestored(s *store.Snapshot, x *claims.Index) []*coverage.Item {
	if coverage.Plan(s) == nil || !slices.ContainsFunc(claims.List(s), claims.FromBackup) {
		return nil
	}
	isAbsent := func(c *skep.VolumeClaim) bool {
		_, serviceExists := s.Services.Named(c.Service)
		state := x.CopyOf(s, c).State
		mayBeLost := state == claims.Missing || state == claims.Unconfirmed && !explain.Disconnected(s, c)
		return serviceExists && claims.FromBackup(c) && mayBeLost
	}
	// At first the lost nodes are still ready, as they were in the backup.
	unheard := x.Unheard(s)
	return slices.DeleteFunc(coverage.Items(s), func(i *coverage.Item) bool {
		isOutOfReach := i.Lost() || slices.Contains(unheard, i.Node)
		isRestorable := i.Off || coverage.LastSaved(s, i).SavedAt != nil
		return !isOutOfReach || !isRestorable || !slices.ContainsFunc(i.Claims, isAbsent)
	})
}

// endedWithRestore reports whether t comes from a backup in the repository, and was found stopped when its node returned to the
// restored swarm.
func endedWithRestore(s *store.Snapshot, t *api.Task) bool {
	const timeToReturn = 24 * time.Hour
	return slices.ContainsFunc(coverage.Plan(s).GetForgotten(), func(period *skep.ForgottenPeriod) bool {
		restoredAt := period.GetTo().AsTime()
		isFromBackup := t.GetMeta().GetCreatedAt().AsTime().Before(restoredAt)
		return isFromBackup && state.EndedContainerOf(t).StoppedAt.Sub(restoredAt) < timeToReturn
	})
}

// reportUnrestored reports all such data as one problem, which is the cause of the problems of its services.
func (h *check) reportUnrestored(items []*coverage.Item) {
	if len(items) == 0 {
		return
	}
	var titles, silent, refused, services []string
	for _, i := range items {
		titles = append(titles, coverage.Title(i.Name))
		services = append(services, i.Services...)
		if machine := pair.MachineOf(h.Snapshot.Nodes.Get, i.Node); h.isWithdrawn(machine) {
			refused = append(refused, i.Hostname)
		} else if i.Missing == "" && machine.Paired() {
			silent = append(silent, i.Hostname)
		}
		for _, name := range i.Services {
			svc, _ := h.Snapshot.Services.Named(name)
			if p := h.find(problem.ServiceFailing.ID(svc.GetId())); p != nil {
				p.CausedBy, p.Next = problem.DataNotRestored.ID(""), "it starts once its data is restored"
			}
		}
	}
	f := finding{
		kind: problem.DataNotRestored, about: subject{services: services}, what: "the restored swarm does not have its data yet",
		why: "no node has come back with " + someNames(slices.Compact(titles)),
	}
	if len(silent) > 0 && len(h.managers) > 0 && !coverage.IsDrill(h.Snapshot) { // a drill must not take the original's nodes
		slices.Sort(silent)
		f.next = fmt.Sprintf("first bring back %s, where the data may be later than its backup: start each machine that still exists, "+
			"set --join-addr %s in its /etc/default/swarmd and run 'systemctl restart swarmd'; "+
			"add a former manager again instead, with 'swarmctl node add ssh://USER@HOST --manager'; "+
			"for those that are lost, then run 'swarmctl volume restore --all'", someNames(slices.Compact(silent)), h.managers[0].Addr)
	}
	if len(silent) == 0 && len(refused) > 0 && !coverage.IsDrill(h.Snapshot) {
		slices.Sort(refused)
		f.next = fmt.Sprintf("to use the data on %s, which may be later than its backup, admit that machine again with "+
			"'swarmctl node add ssh://USER@HOST'; if it is lost or not trusted, run 'swarmctl volume restore --all'", someNames(slices.Compact(refused)))
	}
	for _, i := range items {
		if i.NeedsLoadCommand(h.Snapshot) && i == i.Output.Command.Source {
			f.why += fmt.Sprintf("; the dump %s was never loaded: %s", i.Output.Name, coverage.LoadAdvice(i.Output))
		}
	}
	if transfer.Restoring(h.Snapshot) {
		f.next = "wait; 'swarmctl volume restores' shows the progress"
	}
	h.report(f)
}
