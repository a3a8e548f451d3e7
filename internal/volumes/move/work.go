package move

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

const (
	// maxAttempts limits the attempts of one leader at a phase, for failures that may pass, such as a restart of swarmd.
	maxAttempts = 7
	// A pass while the tasks run is repeated, up to maxLivePasses in all, if it sent more than smallPass bytes
	// and took longer than shortPass. Otherwise little can have changed meanwhile.
	maxLivePasses, smallPass, shortPass = 3, 256 << 20, time.Minute
	// inspectTimeout limits the wait for a source before the copies of a failed move are removed.
	inspectTimeout = time.Minute
)

// Nodes reaches the swarmd of machines.
type Nodes interface {
	// Ask sends a request and returns its reply. An error continues a sentence about the node.
	Ask(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
	// Splice connects a SEND and a RECEIVE, and returns the sender's reply once both have succeeded.
	Splice(
		ctx context.Context, from, to pair.Machine, send, receive *skep.NodeMoveRequest, progress func(bytes uint64),
	) (*skep.NodeMoveReply, error)
}

// Mover runs the moves of a leader. Both exported fields are required.
type Mover struct {
	Nodes Nodes
	// Login returns the encoded login with which a task pulls its image.
	Login func(context.Context, *store.Snapshot, *api.Task) string

	mu      sync.Mutex
	running map[string]progress // by move ID
}

// progress is what only the leader knows about the phase of a move.
type progress struct {
	phase     skep.VolumeMove_Phase
	attempts  int
	passBegan time.Time
	doneBytes uint64
	waiting   string
}

// note changes the progress of w, and returns it.
func (w work) note(change func(*progress)) progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.running[w.id]
	if p.phase != w.phase {
		p = progress{phase: w.phase}
	}
	if change(&p); w.running == nil {
		w.running = map[string]progress{}
	}
	w.running[w.id] = p
	return p
}

func (w work) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.running, w.id)
}

// work is the effect that has the nodes do their part of one phase.
type work struct {
	*Mover
	id    string
	phase skep.VolumeMove_Phase
}

// Key implements loop.Effect.
func (w work) Key() (target, action string) { return "volume move " + w.id, w.phase.String() }

// due returns the move if it still needs w, or else nil.
func (w work) due(s *store.Snapshot) *skep.VolumeMove {
	m, exists := collection.VolumeMoves().Get(s, state.VolumeMoveID(w.id))
	if !exists || m.Phase != w.phase || m.PhaseDone || !m.Staged {
		return nil
	}
	return m
}

// Do implements loop.Effect.
func (w work) Do(ctx context.Context, st *store.Store) error {
	m := w.due(st.Read())
	if m == nil {
		return nil
	}
	if _, unusable := operation.MachineOf(st.Read(), m.To); ended(m) && unusable != nil {
		w.forget()
		return nil //nolint:nilerr // the loop asks again when the node is back
	}
	var reply *skep.NodeMoveReply
	var failure error
	lost := w.lostAtSource(ctx, st.Read(), m)
	if lost == "" {
		reply, failure = w.whileDue(ctx, st, m)
	}
	if failure != nil {
		attempts := w.note(func(p *progress) { p.attempts, p.waiting = p.attempts+1, failure.Error() }).attempts
		lasting := slices.Contains([]model.Kind{model.Precondition, model.Unimplemented}, model.KindOf(failure))
		if again := ctx.Err() != nil || ended(m) || !lasting && attempts < maxAttempts; again && w.due(st.Read()) != nil {
			return failure
		}
	}
	w.forget()
	return st.Update(ctx, func(tx *store.Tx) error {
		m := w.due(tx.Snapshot)
		switch {
		case m == nil:
			return nil
		case ended(m):
			if m.Staged, m.AbandonedCopies = false, false; lost != "" {
				m.Failure += fmt.Sprintf("; node %s no longer has volume %s, so whatever was copied is kept on node %s, "+
					"under that name or in volume %s", m.From.Hostname, lost, m.To.Hostname, claims.StagingPrefix+m.Id)
			}
		case failure != nil:
			end(m, failure.Error(), tx.Now())
		default:
			m.PhaseDone, m.VolumeIds = true, reply.GetVolumeIds()
		}
		return collection.VolumeMoves().Put(tx, m)
	})
}

// whileDue does the work, and interrupts it if the move is given up. The phases that copy have no reply.
func (w work) whileDue(ctx context.Context, st *store.Store, m *skep.VolumeMove) (*skep.NodeMoveReply, error) {
	ctx, stop := operation.While(ctx, st, func(s *store.Snapshot) bool { return w.due(s) != nil })
	defer stop()
	s := st.Read()
	switch w.phase {
	case skep.VolumeMove_COPYING:
		return nil, w.copyLive(ctx, s, m)
	case skep.VolumeMove_VERIFYING:
		_, err := w.pass(ctx, s, m, true)
		return nil, err
	}
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSTALL, MoveId: m.Id, Volumes: m.Volumes}
	if ended(m) {
		request.Action, request.Volumes = skep.NodeMoveRequest_CLEAN, abandoned(s, m)
	}
	return ask(ctx, s, w.Nodes, m.To, request)
}

// lostAtSource returns a volume of a failed move that its source says it no longer has, or "". The copies of such a
// move are not removed, because they may be all that is left.
func (w work) lostAtSource(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) string {
	if !ended(m) || m.Moved {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	reply, err := ask(ctx, s, w.Nodes, m.From, &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Volumes: m.Volumes})
	if err != nil {
		return ""
	}
	for _, v := range m.Volumes {
		same := func(found *skep.InspectedVolume) bool {
			return found.Volume.GetName() == v.Name && (v.Id == "" || found.Volume.GetId() == v.Id)
		}
		if !slices.ContainsFunc(reply.Volumes, same) {
			return v.Name
		}
	}
	return ""
}

// abandoned returns the volumes whose copies m may have put in place, unless a task has come to them since.
func abandoned(s *store.Snapshot, m *skep.VolumeMove) []*skep.MovedVolume {
	if !m.AbandonedCopies {
		return nil
	}
	claimed := claims.List(s)
	return slices.DeleteFunc(slices.Clone(m.Volumes), func(v *skep.MovedVolume) bool {
		return slices.ContainsFunc(claimed, func(c *skep.VolumeClaim) bool {
			return c.NodeId == m.To.NodeId && c.Volume == v.Name && !c.Copied
		})
	})
}

func (w work) copyLive(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) error {
	pull := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_PULL}
	for _, svc := range (group{services: m.Services}).existing(s) {
		t := nextTask(svc, 0)
		pull.Images = append(pull.Images, &skep.MoveImage{Reference: t.Spec.GetContainer().GetImage(), RegistryAuth: w.Login(ctx, s, t)})
	}
	w.note(func(p *progress) { p.waiting = "node " + m.To.Hostname + " is pulling the images" })
	if _, err := ask(ctx, s, w.Nodes, m.To, pull); err != nil {
		return err
	}
	for range maxLivePasses {
		began := time.Now()
		if sent, err := w.pass(ctx, s, m, false); err != nil || sent <= smallPass || time.Since(began) <= shortPass {
			return err
		}
	}
	return nil
}

// pass brings the copies of all volumes up to date, and returns the bytes that differed.
func (w work) pass(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove, last bool) (sent uint64, _ error) {
	from, unusable := operation.MachineOf(s, m.From)
	to, other := operation.MachineOf(s, m.To)
	if unusable != nil || other != nil {
		return 0, model.Errorf(model.Unavailable, "a node is down") // the loop gives the move up, and says which
	}
	w.note(func(p *progress) { p.passBegan, p.doneBytes, p.waiting = time.Now(), 0, "" })
	var before uint64
	for _, v := range m.Volumes {
		request := func(action skep.NodeMoveRequest_Action) *skep.NodeMoveRequest {
			return &skep.NodeMoveRequest{Action: action, MoveId: m.Id, Volumes: []*skep.MovedVolume{v}, LastPass: last}
		}
		reply, err := w.Nodes.Splice(ctx, from, to, request(skep.NodeMoveRequest_SEND), request(skep.NodeMoveRequest_RECEIVE),
			func(bytes uint64) { w.note(func(p *progress) { p.doneBytes = before + bytes }) })
		if err != nil {
			return 0, err
		}
		sent, before = sent+reply.GetSentBytes(), before+v.SizeBytes
	}
	return sent, nil
}

// ask sends a request to one node. An error names the node.
func ask(
	ctx context.Context, s *store.Snapshot, nodes Nodes, at *skep.MoveEndpoint, request *skep.NodeMoveRequest,
) (*skep.NodeMoveReply, error) {
	machine, err := operation.MachineOf(s, at)
	if err != nil {
		return nil, model.Errorf(model.Unavailable, "%v", err)
	}
	reply, err := nodes.Ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_Move{Move: request}})
	if err == nil && reply.GetMove() == nil {
		err = model.Errorf(model.Unknown, "its swarmd sent an invalid reply")
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", at.Hostname, err)
	}
	return reply.GetMove(), nil
}
