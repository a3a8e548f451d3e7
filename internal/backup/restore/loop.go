package restore

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/data/transfer"
	"skep/internal/service/depends"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// Loop returns the loop that runs the restores. It must come before the scheduler.
func (rs *Restorer) Loop() loop.Any {
	driver := &transfer.Driver[*skep.VolumeRestore]{
		Name:         "volume restore",
		Records:      collection.VolumeRestores(),
		ResourceKind: state.VolumeRestoreKind,
		ResourceID:   state.VolumeRestoreID,
		Tracker:      &rs.tracker,
		Phase:        func(r *skep.VolumeRestore) string { return r.Phase.String() },
		Ended:        ended,
		Needs:        func(r *skep.VolumeRestore) []*skep.MoveEndpoint { return []*skep.MoveEndpoint{r.To} },
		End:          end,
		Unstage:      unstage,
		Advance:      func(p *transfer.Step[*skep.VolumeRestore], r *skep.VolumeRestore) { step{p}.advance(r) },
		Perform:      rs.perform,
		Retries:      retries,
	}
	return driver.Loop()
}

// step is one call of the loop.
type step struct {
	*transfer.Step[*skep.VolumeRestore]
}

// advance changes r if its phase is over, and otherwise does what the phase requires.
func (p step) advance(r *skep.VolumeRestore) {
	p.removeJobs(r)
	if ended(r) {
		if r.Staged || !neededForUndo(p.Snapshot, r) {
			p.Tidy(r)
		}
		return
	}
	if !blocksTasks(r) && p.AwaitsNode(r, transfer.Patience) {
		return
	}
	if reason := p.against(r); reason != "" {
		endUnanswered(r, reason, p.Now)
		return
	}
	switch r.Phase {
	case skep.VolumeRestore_FETCHING:
		p.whileFetching(r)
	case skep.VolumeRestore_STOPPING:
		p.whileStopping(r)
	case skep.VolumeRestore_EXCHANGING:
		p.whileExchanging(r)
	case skep.VolumeRestore_PINNING:
		p.whilePinning(r)
	case skep.VolumeRestore_CONFIRMING:
		p.whileConfirming(r)
	default:
		p.whileStarting(r)
	}
}

// against returns why r must be given up, or "".
func (p step) against(r *skep.VolumeRestore) string {
	_, unusable := transfer.MachineOf(p.Snapshot, r.To)
	_, exists := p.Snapshot.Nodes.Get(r.To.NodeId)
	exchanging := r.Phase == skep.VolumeRestore_EXCHANGING
	if exchanging && inPlace(r) {
		if !exists {
			return unusable.Error() + inDoubt
		}
		return "" // only the node knows which data is in place, and the services have no other
	}
	if r.Phase == skep.VolumeRestore_PINNING && exists {
		return "" // this needs no node
	}
	if unusable != nil {
		return unusable.Error()
	}
	if exchanging && !r.PhaseDone && p.Expired(r.PhaseSince.AsTime(), exchangeTimeout) {
		return fmt.Sprintf("node %s has not exchanged the data within %v", r.To.Hostname, exchangeTimeout)
	}
	if !beforeExchange(r) {
		return ""
	}
	if failed := peer(p.Snapshot, r, givenUp); failed != nil {
		return "the restore of the stack's other data on node " + failed.To.Hostname + " was given up"
	}
	if r.Held {
		return "" // it was planned for specs that the services do not have yet
	}
	return displaced(p.Snapshot, r)
}

// whileFetching has the destination fill its stages. No task stops until the peers have theirs too.
func (p step) whileFetching(r *skep.VolumeRestore) {
	if !r.PhaseDone {
		p.Work(r)
		return
	}
	if !r.Held && awaitedPeer(p.Snapshot, r) == nil {
		becomeStopping(r, p.Now)
	}
}

// whileStopping stops the tasks that write to the data.
func (p step) whileStopping(r *skep.VolumeRestore) {
	r.PhaseDone = !p.stop(r, usesLocalData)
	if r.PhaseDone && awaitedPeer(p.Snapshot, r) == nil {
		becomeExchanging(r, p.Now)
	}
}

// whileExchanging has the destination put the data in place, and then moves the claims.
func (p step) whileExchanging(r *skep.VolumeRestore) {
	if !r.PhaseDone {
		p.Work(r)
		return
	}
	if r.Beside {
		endBeside(r, p.Now)
		return
	}
	if p.stop(r, usesLocalData) {
		return // a node has returned with a task that would take its claim back
	}
	p.moveClaims(r)
	becomePinning(r, p.Now)
}

// whilePinning has the services that were pinned to the former node follow the data.
func (p step) whilePinning(r *skep.VolumeRestore) {
	if r.PhaseDone {
		if awaitedPeer(p.Snapshot, r) == nil {
			becomeConfirming(r, p.Now)
		}
		return
	}
	reason := state.Stop{Code: state.StopDataRestored, Name: "its data"}
	services := withFollowers(p.Snapshot, r.Services, r.From.GetNodeId())
	if p.Full() || mounts.Repin(p.Snapshot, p.Out, services, r.From.GetNodeId(), r.To.NodeId, reason) || p.sendWaiting(r) {
		p.Again()
		return
	}
	r.PhaseDone = true
}

// whileConfirming waits for the destination to mark its copy, and stops the tasks that still read the replaced one.
func (p step) whileConfirming(r *skep.VolumeRestore) {
	// The scheduler does not hold back a task that only reads a folder, so it may still see the replaced one.
	readsOld := func(t *api.Task) bool {
		return !claims.MayHaveLocalData(t.GetSpec()) && t.GetMeta().GetCreatedAt().AsTime().Before(r.PhaseSince.AsTime())
	}
	waiting := arrival(p.Snapshot, r, &p.Deadlines)
	if p.stop(r, readsOld) {
		waiting = cmp.Or(waiting, transfer.Wait{Text: "a task that reads the replaced data has not stopped"})
	}
	switch {
	case waiting.Text != "":
		p.endOnceOver(r, waiting)
	case r.OfRollback: // its deploy starts the tasks, and judges them
		end(r, "", p.Now)
	default:
		becomeStarting(r, p.Now)
	}
}

// whileStarting waits for the tasks to run on the restored data.
func (p step) whileStarting(r *skep.VolumeRestore) {
	p.endOnceOver(r, arrival(p.Snapshot, r, &p.Deadlines))
}

func (p step) endOnceOver(r *skep.VolumeRestore, waiting transfer.Wait) {
	if failure, over := waiting.Over(&p.Deadlines, r.PhaseSince.AsTime()); over {
		end(r, failure, p.Now)
	}
}

// usesLocalData is also true for a task that only reads: it would keep the replaced files open.
func usesLocalData(t *api.Task) bool { return claims.MayHaveLocalData(t.GetSpec()) }

// stop stops the selected tasks that mount the data, each after those that depend on it. It reports whether any has yet
// to end on a node that is up.
func (p step) stop(r *skep.VolumeRestore, selected func(*api.Task) bool) (waits bool) {
	own := tasksToStop(p.Snapshot, r, selected)
	unstopped := slices.Clone(own)
	for _, o := range collection.VolumeRestores().All(p.Snapshot) {
		if arePeers(r, o) && o.Phase <= skep.VolumeRestore_STOPPING {
			unstopped = append(unstopped, tasksToStop(p.Snapshot, o, selected)...)
		}
	}
	unstopped = slices.DeleteFunc(unstopped, p.isOnLostNode)
	stacks := depends.In(p.Snapshot)
	for _, t := range own {
		waits = waits || !p.isOnLostNode(t)
		if !p.isOnLostNode(t) && len(stacks.Awaited(t, unstopped)) > 0 {
			continue
		}
		name := claims.RestoredData(p.Snapshot, r, t)
		if !p.Stop(t, state.Stop{Code: state.StopDataRestored, Name: coverage.Title(name)}) {
			return true
		}
	}
	return waits
}

func (p step) isOnLostNode(t *api.Task) bool {
	n, _ := p.Snapshot.Nodes.Get(t.GetNodeId())
	return model.NodeLost(n)
}

// tasksToStop returns the selected tasks that mount the data of r where it is or will be, and whose containers may exist.
func tasksToStop(s *store.Snapshot, r *skep.VolumeRestore, selected func(*api.Task) bool) (tasks []*api.Task) {
	if r.Beside {
		return nil
	}
	for _, id := range nodesOf(s, r) {
		for _, t := range slices.SortedFunc(s.TasksOn(id), model.ByCreation) {
			if claims.RestoredData(s, r, t) != "" && model.HoldsResources(t.GetStatus().GetState()) && selected(t) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

func (p step) moveClaims(r *skep.VolumeRestore) {
	to, _ := p.Snapshot.Nodes.Get(r.To.NodeId)
	items := coverage.Items(p.Snapshot)
	for _, d := range r.Data {
		claimed := claimsTo(p.Snapshot, items, r, d)
		if r.From != nil && len(claimed) == 0 && itemOf(items, r, d) == nil {
			r.Failure = unclaimed(r, d)
		}
		claims.NewIndex(p.Snapshot).Restored(p.Snapshot, claimed, d, to, r.VolumeIds[d.Name], p.Now).Plan(p.Snapshot, p.Out)
	}
	p.inheritCopies(r)
}

// arrival says what a restore in its last phases waits for.
func arrival(s *store.Snapshot, r *skep.VolumeRestore, d *transfer.Deadlines) transfer.Wait {
	claimed := transfer.ClaimsOn(claims.List(s), r.To, transfer.RestoredNames(r))
	if r.Phase == skep.VolumeRestore_CONFIRMING {
		toFolder := func(c *skep.VolumeClaim) bool { return path.IsAbs(c.Volume) } // a folder has no mark
		return transfer.Unconfirmed(s, r.To, slices.DeleteFunc(claimed, toFolder))
	}
	return transfer.Arrival{
		To: r.To, Since: r.PhaseSince.AsTime(), Claims: claimed, Services: r.Services, Repairs: true,
		Mounts: func(t *api.Task) bool { return claims.RestoredData(s, r, t) != "" },
	}.Wait(s, d)
}
