package restore

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/stack/mounts"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/operation"
	"skep/loop"
	"skep/model"
	"skep/store"
)

// Loop returns the loop that runs the restores. It must come before the scheduler.
func (rs *Restorer) Loop() loop.Any {
	driver := &operation.Driver[*skep.VolumeRestore]{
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
		Advance:      func(p *operation.Step[*skep.VolumeRestore], r *skep.VolumeRestore) { step{p}.advance(r) },
		Perform:      rs.perform,
		Retries:      retries,
	}
	return driver.Loop()
}

// step is one call of the loop.
type step struct {
	*operation.Step[*skep.VolumeRestore]
}

func ended(r *skep.VolumeRestore) bool { return r.Phase == skep.VolumeRestore_ENDED }

func enter(r *skep.VolumeRestore, phase skep.VolumeRestore_Phase, now time.Time) {
	r.Phase, r.PhaseSince, r.PhaseDone = phase, timestamppb.New(now), false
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
	holdsNoTask := r.Phase == skep.VolumeRestore_FETCHING || r.Phase == skep.VolumeRestore_STARTING
	if holdsNoTask && p.AwaitsNode(r, operation.Patience) {
		return
	}
	if reason := p.against(r); reason != "" {
		end(r, reason, p.Now)
		return
	}
	switch {
	case r.Phase == skep.VolumeRestore_STOPPING:
		r.PhaseDone = !p.stop(r, writes)
		if r.PhaseDone && awaitedPeer(p.Snapshot, r) == nil {
			enter(r, skep.VolumeRestore_EXCHANGING, p.Now)
		}
	case awaitedPeer(p.Snapshot, r) != nil:
	case r.Phase >= skep.VolumeRestore_CONFIRMING:
		p.arrive(r)
	case r.Phase == skep.VolumeRestore_PINNING && !r.PhaseDone:
		p.repin(r)
	case !r.PhaseDone:
		p.Work(r)
	case r.Phase != skep.VolumeRestore_EXCHANGING:
		enter(r, r.Phase+1, p.Now)
	case r.Beside:
		r.Restored = true
		end(r, "", p.Now)
	default:
		if !p.stop(r, writes) { // a node may have returned with a task that would take its claim back
			to, _ := p.Snapshot.Nodes.Get(r.To.NodeId)
			p.moveClaims(r, to)
		}
	}
}

// against returns why r must be given up, or "".
func (p step) against(r *skep.VolumeRestore) string {
	_, unusable := operation.MachineOf(p.Snapshot, r.To)
	_, exists := p.Snapshot.Nodes.Get(r.To.NodeId)
	exchanging, since := r.Phase == skep.VolumeRestore_EXCHANGING, r.PhaseSince.AsTime()
	switch {
	case exchanging && inPlace(r) && !exists:
		return unusable.Error() + inDoubt
	case exchanging && inPlace(r): // only the node knows which data is in place, and the services have no other
		return ""
	case r.Phase == skep.VolumeRestore_PINNING && exists: // this needs no node
		return ""
	case unusable != nil:
		return unusable.Error()
	case exchanging && !r.PhaseDone && p.Expired(since, exchangeTimeout):
		return fmt.Sprintf("node %s has not exchanged the data within %v", r.To.Hostname, exchangeTimeout)
	case r.Phase < skep.VolumeRestore_EXCHANGING:
		if failed := peer(p.Snapshot, r, givenUp); failed != nil {
			return "the restore of the stack's other data on node " + failed.To.Hostname + " was given up"
		}
		return displaced(p.Snapshot, r)
	}
	return ""
}

func writes(t *api.Task) bool { return claims.Possible(t.GetSpec()) }

// itemOf returns the item that d replaces, or nil.
func itemOf(items []*coverage.Item, r *skep.VolumeRestore, d *skep.NodeData) *coverage.Item {
	for _, i := range items {
		// The claims follow a machine that joins again. One that was never reported adopts the volume that is exchanged.
		adopted := r.Phase >= skep.VolumeRestore_EXCHANGING && i.NodeID == r.To.NodeId
		onFrom := r.From != nil && (i.NodeID == r.From.NodeId || i.Hostname == r.From.Hostname && (i.Id == d.Id || adopted))
		if i.Name == d.Name && (onFrom || r.From == nil && i.NodeID != "") {
			return i
		}
	}
	return nil
}

// displaced returns why the plan of r no longer holds, or "".
func displaced(s *store.Snapshot, r *skep.VolumeRestore) string {
	items := coverage.Items(s)
	for _, d := range r.Data {
		if justDeleted(s, r, itemOf(items, r, d)) {
			continue
		}
		taken := slices.ContainsFunc(items, func(i *coverage.Item) bool { return i.Name == d.Name && i.Node.GetId() == r.To.NodeId })
		unplanned := func(c *skep.VolumeClaim) bool { return !slices.Contains(r.Services, c.Service) }
		switch i := itemOf(items, r, d); {
		case i != nil && (r.From == nil || taken && i.Node.GetId() != r.To.NodeId || slices.ContainsFunc(i.Claims, unplanned)):
			return fmt.Sprintf("a service has begun to use %s: run the restore again", coverage.Title(d.Name))
		case r.From != nil && i == nil:
			return unclaimed(r, d)
		case i == nil || i.Node.GetId() == r.To.NodeId:
		default: // its services could not run with their data on two nodes
			for _, o := range groupOf(items, i) {
				if !o.Lost() && !slices.Contains(operation.RestoredNames(r), o.Name) {
					return fmt.Sprintf("its services now also use %s on node %s: run the restore again", coverage.Title(o.Name), o.Hostname)
				}
			}
		}
	}
	return ""
}

// justDeleted reports whether i, which may be nil, is a removed stack's volume that the plan of r has found missing. The
// stored report of its node can be older than the one that the plan had.
func justDeleted(s *store.Snapshot, r *skep.VolumeRestore, i *coverage.Item) bool {
	ofRemovedStack := r.Stack != "" && r.From == nil
	if !ofRemovedStack || i == nil || i.NodeID != r.To.NodeId {
		return false
	}
	return !slices.ContainsFunc(i.Services, func(name string) bool {
		_, exists := s.Services.Named(name)
		return exists
	})
}

func unclaimed(r *skep.VolumeRestore, d *skep.NodeData) string {
	return fmt.Sprintf("%s is no longer claimed on node %s: run the restore again", coverage.Title(d.Name), r.From.Hostname)
}

// nodesOf returns the nodes on which tasks may use the data of r. A machine that joins again has a new ID, and a
// replica that loses its node gets its claim to another one only after it was placed there.
func nodesOf(s *store.Snapshot, r *skep.VolumeRestore) []string {
	ids, items := []string{r.To.NodeId, cmp.Or(r.From, r.To).NodeId}, coverage.Items(s)
	for _, d := range r.Data {
		i := itemOf(items, r, d)
		if i == nil {
			continue
		}
		ids = append(ids, cmp.Or(i.Node.GetId(), i.NodeID))
		for _, c := range i.Claims {
			svc, _ := s.Services.Named(c.Service)
			for t := range s.TasksInSlot(svc.GetId(), c.Slot) {
				if t.GetNodeId() != "" && model.Wanted(t.GetDesiredState()) {
					ids = append(ids, t.GetNodeId())
				}
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// stop stops the selected tasks that mount the data where it is or will be. It reports whether any has yet to end on a
// node that is up.
func (p step) stop(r *skep.VolumeRestore, selected func(*api.Task) bool) (waits bool) {
	if r.Beside {
		return false
	}
	for _, id := range nodesOf(p.Snapshot, r) {
		n, _ := p.Snapshot.Nodes.Get(id)
		for _, t := range slices.SortedFunc(p.Snapshot.TasksOn(id), model.ByCreation) {
			name := claims.RestoredData(p.Snapshot, r, t)
			if name == "" || !model.HoldsResources(t.GetStatus().GetState()) || !selected(t) {
				continue
			}
			if !p.Stop(t, state.Stop{Code: state.StopDataRestored, Name: coverage.Title(name)}) {
				return true
			}
			waits = waits || !model.NodeLost(n)
		}
	}
	return waits
}

// claimIDs returns the IDs of the claims to the data that r replaces.
func claimIDs(items []*coverage.Item, r *skep.VolumeRestore) []string {
	var ids []string
	for _, d := range r.Data {
		if i := itemOf(items, r, d); i != nil {
			for _, c := range i.Claims {
				ids = append(ids, claims.ID(c))
			}
		}
	}
	return ids
}

// claimsTo returns the claims that get the data of d. They include those that no item has, such as the claim of a
// removed service whose volume is gone, which would otherwise lead its next deploy away from the restored data.
func claimsTo(s *store.Snapshot, items []*coverage.Item, r *skep.VolumeRestore, d *skep.NodeData) (claimed []*skep.VolumeClaim) {
	item := itemOf(items, r, d)
	if item != nil {
		claimed = slices.Clone(item.Claims)
	}
	x := claims.NewIndex(s)
	for _, c := range claims.List(s) {
		if c.Volume != d.Name || claims.StateOf(c).Left() || item != nil && item.Has(c) {
			continue
		}
		at := x.CopyOf(s, c)
		concerned := at.NodeID() == r.To.NodeId || claims.DataID(c) == d.Snapshot.GetDataId()
		inNoItem := !slices.ContainsFunc(items, func(i *coverage.Item) bool { return i.Has(c) })
		// While a machine that has joined again is down, each of its claims counts for the node ID that it names.
		splitOff := slices.Contains(r.ClaimIds, claims.ID(c)) && c.Hostname == r.From.GetHostname() && model.NodeLost(at.Node)
		if concerned && inNoItem || splitOff {
			claimed = append(claimed, c)
		}
	}
	return claimed
}

func (p step) moveClaims(r *skep.VolumeRestore, to *api.Node) {
	items := coverage.Items(p.Snapshot)
	for _, d := range r.Data {
		claimed := claimsTo(p.Snapshot, items, r, d)
		if r.From != nil && len(claimed) == 0 && itemOf(items, r, d) == nil {
			r.Failure = unclaimed(r, d)
		}
		claims.NewIndex(p.Snapshot).Restored(p.Snapshot, claimed, d, to, r.VolumeIds[d.Name], p.Now).Plan(p.Snapshot, p.Out)
	}
	p.takeOverCopies(r)
	r.Restored = true
	enter(r, skep.VolumeRestore_PINNING, p.Now)
}

// repin has the services that were pinned to the former node follow the data.
func (p step) repin(r *skep.VolumeRestore) {
	reason := state.Stop{Code: state.StopDataRestored, Name: "its data"}
	services := withFollowers(p.Snapshot, r.Services, r.From.GetNodeId())
	if p.Full() || mounts.Repin(p.Snapshot, p.Out, services, r.From.GetNodeId(), r.To.NodeId, reason) {
		p.Again()
		return
	}
	r.PhaseDone = true
}

// arrive runs the last phases.
func (p step) arrive(r *skep.VolumeRestore) {
	confirming := r.Phase == skep.VolumeRestore_CONFIRMING
	// The scheduler does not hold back a task that only reads a folder, so it may still see the replaced one.
	readsOld := func(t *api.Task) bool {
		return !claims.Possible(t.GetSpec()) && t.GetMeta().GetCreatedAt().AsTime().Before(r.PhaseSince.AsTime())
	}
	waiting := arrival(p.Snapshot, r, &p.Deadlines)
	if confirming && p.stop(r, readsOld) {
		waiting = cmp.Or(waiting, operation.Wait{Text: "a task that reads the replaced data has not stopped"})
	}
	if confirming && waiting.Text == "" {
		enter(r, skep.VolumeRestore_STARTING, p.Now)
		return
	}
	if failure, over := waiting.Over(&p.Deadlines, r.PhaseSince.AsTime()); over {
		end(r, failure, p.Now)
	}
}

// arrival says what a restore in its last phases waits for.
func arrival(s *store.Snapshot, r *skep.VolumeRestore, d *operation.Deadlines) operation.Wait {
	claimed := operation.ClaimsOn(claims.List(s), r.To, operation.RestoredNames(r))
	if r.Phase == skep.VolumeRestore_CONFIRMING {
		toFolder := func(c *skep.VolumeClaim) bool { return path.IsAbs(c.Volume) } // a folder has no mark
		return operation.Unconfirmed(s, r.To, slices.DeleteFunc(claimed, toFolder))
	}
	return operation.Arrival{
		To: r.To, Since: r.PhaseSince.AsTime(), Claims: claimed, Services: r.Services, Repairs: true,
		Mounts: func(t *api.Task) bool { return claims.RestoredData(s, r, t) != "" },
	}.Wait(s, d)
}
