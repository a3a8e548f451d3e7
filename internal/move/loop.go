package move

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/data/transfer"
	"skep/internal/project/placement"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// Loop returns the loop that runs the moves. It must come before the scheduler.
func (mv *Mover) Loop() loop.Any {
	driver := &transfer.Driver[*skep.VolumeMove]{
		Name:         "volume move",
		Records:      collection.VolumeMoves(),
		ResourceKind: state.VolumeMoveKind,
		ResourceID:   state.VolumeMoveID,
		Tracker:      &mv.tracker,
		Phase:        func(m *skep.VolumeMove) string { return m.Phase.String() },
		Ended:        ended,
		BlocksTasks:  func(m *skep.VolumeMove) bool { return len(m.HeldServices) > 0 },
		Needs:        needs,
		End:          end,
		Unstage:      func(m *skep.VolumeMove) { m.Staged = false },
		Advance:      func(p *transfer.Step[*skep.VolumeMove], m *skep.VolumeMove) { step{p}.advance(m) },
		Idle:         func(p *transfer.Step[*skep.VolumeMove]) { step{p}.idle() },
		WakesIdle:    mayShowForgottenMove,
		Perform:      mv.perform,
		Retries:      retries,
	}
	return driver.Loop()
}

// step is one call of the loop.
type step struct {
	*transfer.Step[*skep.VolumeMove]
}

// sourcePatience is how long the tasks wait for the source to mark its copies as outdated. Its disk may be full.
const sourcePatience = 10 * time.Second

func (p step) idle() {
	p.forgetRemovedCopies()
	p.followForgottenMove()
}

func enter(m *skep.VolumeMove, phase skep.VolumeMove_Phase, now time.Time) {
	m.Phase, m.PhaseSince, m.PhaseDone = phase, timestamppb.New(now), false
}

// end ends a move. failure is empty if it has succeeded. Tasks that it has kept from running then start in their order.
func end(m *skep.VolumeMove, failure string, now time.Time) {
	m.Failure, m.AbandonedCopies = fmt.Sprintf("%.1000s", failure), m.Phase == skep.VolumeMove_SWITCHING
	m.HeldServices = nil
	if keepsStopped(m) {
		m.HeldServices = slices.Clone(m.Services)
	}
	enter(m, skep.VolumeMove_ENDED, now)
}

// keepsStopped reports whether m is in a phase in which none of its services may start.
func keepsStopped(m *skep.VolumeMove) bool {
	return m.Phase >= skep.VolumeMove_STOPPING && m.Phase < skep.VolumeMove_STARTING
}

func needs(m *skep.VolumeMove) []*skep.MoveEndpoint {
	if m.Moved || ended(m) {
		return []*skep.MoveEndpoint{m.To}
	}
	return []*skep.MoveEndpoint{m.From, m.To}
}

func patience(m *skep.VolumeMove) time.Duration {
	if m.Phase == skep.VolumeMove_COPYING || m.Phase == skep.VolumeMove_STARTING {
		return transfer.Patience
	}
	return transfer.StoppedPatience
}

// advance changes m if its phase is over, and otherwise does what the phase requires.
func (p step) advance(m *skep.VolumeMove) {
	if ended(m) {
		p.tidy(m)
		return
	}
	v := newSurvey(p.Snapshot)
	if p.AwaitsNode(m, patience(m)) && !v.overtaken(m) {
		return
	}
	if !m.Moved {
		if reason := v.against(m); reason != "" {
			end(m, reason, p.Now)
			return
		}
	}
	switch {
	case m.Moved:
		p.arrive(m, v)
	case m.Phase == skep.VolumeMove_STOPPING:
		p.stop(m, v)
	case !m.PhaseDone:
		p.Work(m)
	case m.Phase == skep.VolumeMove_COPYING:
		p.beginStop(m, v)
	case m.Phase == skep.VolumeMove_VERIFYING:
		enter(m, skep.VolumeMove_SWITCHING, p.Now)
	case m.Phase == skep.VolumeMove_SWITCHING:
		p.moveClaims(m, v)
	}
}

// stopReason is for a task that mounts none of the data of m, which may be nil. With its code, even a task that never
// restarts is replaced.
func stopReason(m *skep.VolumeMove) state.Stop {
	if len(m.GetVolumes()) == 0 {
		return state.Stop{Code: state.StopVolumeMoved, Name: "(none)"}
	}
	return state.Stop{Code: state.StopVolumeMoved, Name: m.Volumes[0].Name}
}

func (p step) moveClaims(m *skep.VolumeMove, v *survey) {
	to, _ := p.Snapshot.Nodes.Get(m.To.NodeId)
	g := v.leaving(m)
	m.Services = g.services
	v.index.Moved(p.Snapshot, m, g.claims, to, p.Now).Plan(p.Snapshot, p.Out)
	for _, c := range g.claims {
		if name := path.Clean(c.Volume); path.IsAbs(name) && !slices.Contains(m.SharedPaths, name) {
			m.OutdatedPaths = sortedSet(append(m.OutdatedPaths, name))
		}
	}
	m.Moved, m.MovedAt = true, timestamppb.New(p.Now)
	enter(m, skep.VolumeMove_CONFIRMING, p.Now)
}

// arrive runs the phases after the claims have moved.
func (p step) arrive(m *skep.VolumeMove, v *survey) {
	if m.Phase == skep.VolumeMove_CONFIRMING {
		// The destination met the user's own constraints, so every pin to the source is Skep's or belongs to an earlier spec.
		if p.Full() || p.send(m) || mounts.Repin(p.Snapshot, p.Out, m.Services, m.From.NodeId, m.To.NodeId, stopReason(m)) {
			p.Again()
			return
		}
	}
	if len(m.HeldServices) > 0 {
		p.release(m, v)
		return
	}
	waiting := arrival(v, m, &p.Deadlines)
	failure, over := waiting.Over(&p.Deadlines, m.PhaseSince.AsTime())
	switch _, unusable := transfer.MachineOf(p.Snapshot, m.To); {
	case waiting.Text != "" && unusable != nil:
		end(m, unusable.Error(), p.Now)
	case waiting.Text == "" && m.Phase == skep.VolumeMove_CONFIRMING:
		m.HeldServices = v.stillHeld(m, m.Services)
		enter(m, skep.VolumeMove_STARTING, p.Now)
	case over:
		end(m, failure, p.Now)
	}
}

// arrival says what a move whose claims have moved waits for.
func arrival(v *survey, m *skep.VolumeMove, d *transfer.Deadlines) transfer.Wait {
	names := transfer.MovedNames(m)
	for _, c := range claimsOn(v.claims, m.To.NodeId) {
		if path.IsAbs(c.Volume) && takes(m, c.Volume) && slices.Contains(m.Services, c.Service) {
			names = append(names, c.Volume)
		}
	}
	g := v.groupOf(m.To.NodeId, names...)
	if m.Phase == skep.VolumeMove_CONFIRMING {
		ofMove := slices.DeleteFunc(g.claims, func(c *skep.VolumeClaim) bool { return path.IsAbs(c.Volume) && !slices.Contains(m.Services, c.Service) })
		return cmp.Or(transfer.Unconfirmed(v.s, m.To, ofMove), unmarkedAtSource(v, m, d))
	}
	if len(m.HeldServices) > 0 {
		return transfer.Wait{Text: "service " + m.HeldServices[0] + " waits for those in its depends_on"}
	}
	tasks := transfer.Arrival{
		To: m.To, Since: m.PhaseSince.AsTime(), Claims: g.claims, Services: m.Services,
		Mounts: func(t *api.Task) bool {
			svc, _ := v.s.Services.Get(t.GetServiceId())
			return pin.Node(t.GetSpec()) == m.To.NodeId || m.CarriesServices && placement.IsSingle(svc.GetSpec())
		},
	}
	return cmp.Or(tasks.Wait(v.s, d), unreplaced(v.s, m), strayed(v.s, m), closedPorts(v.s, m), undelivered(v.s, m))
}

// unmarkedAtSource waits for the source to note that its copies are outdated. A swarm that is restored there then waits
// for the current copy.
func unmarkedAtSource(v *survey, m *skep.VolumeMove, d *transfer.Deadlines) transfer.Wait {
	if len(m.Volumes) == 0 || v.index.AllMovedCopiesMarked(m.From.NodeId) {
		return transfer.Wait{}
	}
	if transfer.Unreachable(v.s, m.From) != nil || d.Expired(m.PhaseSince.AsTime(), sourcePatience) {
		return transfer.Wait{}
	}
	return transfer.Wait{Text: "node " + m.From.Hostname + " has not marked its copies as outdated"}
}

// tidy does what is left of a move that has ended.
func (p step) tidy(m *skep.VolumeMove) {
	if len(m.HeldServices) > 0 {
		p.release(m, newSurvey(p.Snapshot))
	}
	if m.DrainId != "" {
		p.drain(m)
	}
	awaitsDrain := m.DrainId != "" && !m.Staged
	if !awaitsDrain && !p.keepsFiles(m) {
		p.Tidy(m)
	}
}

// forgetRemovedCopies deletes the records of the outdated copies on nodes that have left the swarm.
func (p step) forgetRemovedCopies() {
	for _, write := range claims.NodesRemoved(p.Snapshot) {
		if p.Full() {
			return
		}
		write.Plan(p.Snapshot, p.Out)
	}
}

// drain drains the source once the other moves of the same drain have ended too, if all data has left.
func (p step) drain(m *skep.VolumeMove) {
	moves := slices.DeleteFunc(collection.VolumeMoves().All(p.Snapshot), func(o *skep.VolumeMove) bool { return o.DrainId != m.DrainId })
	if slices.ContainsFunc(moves, func(o *skep.VolumeMove) bool { return !ended(o) }) {
		return
	}
	succeeded := !slices.ContainsFunc(moves, func(o *skep.VolumeMove) bool { return o.Failure != "" })
	for _, o := range moves {
		if o.DrainId = ""; o.Id != m.Id {
			p.Put(o)
		}
	}
	n, exists := p.Snapshot.Nodes.Get(m.From.NodeId)
	if m.DrainId = ""; !succeeded || !exists {
		return
	}
	for _, c := range claimsOn(claims.List(p.Snapshot), n.GetId()) {
		if mustFollow(p.Snapshot, c) {
			m.Failure = fmt.Sprintf("node %s was not drained, because it now has %s", m.From.Hostname, claims.DataName(c.Volume))
			return
		}
	}
	for _, half := range pair.MachineOf(p.Snapshot.Nodes.Get, n).Nodes() {
		half = proto.CloneOf(half)
		half.Spec = cmp.Or(half.Spec, &api.NodeSpec{})
		half.Spec.Availability = api.NodeSpec_DRAIN
		p.Out.Update(half)
	}
}

// Close ends every stored move. The state of a restored swarm may be much older than what its nodes have, so it
// neither continues a move nor removes its copies. The marks on the volumes tell which copy is the current one.
func Close(ctx context.Context, st *store.Store) error {
	for _, m := range collection.VolumeMoves().All(st.Read()) {
		err := st.Update(ctx, func(tx *store.Tx) error {
			if !ended(m) {
				end(m, "the swarm was restored", tx.Now())
			}
			m.AbandonedCopies, m.DrainId = false, ""
			m.HeldServices, m.ContainerFiles = nil, nil
			return collection.VolumeMoves().Put(tx, m)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
