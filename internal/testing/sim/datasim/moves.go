package datasim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/move"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// mover holds what the volume moves need besides the store. It stands in for the nodes' side of a move.
type mover struct {
	w *world
	// effects holds the leader's unfinished work, by target.
	effects map[string]loop.Effect
	// loseReply makes the next request take effect and fail.
	loseReply bool
	// copies holds what each move has copied, and committed the moves whose claims have moved.
	copies    map[copyKey]*stagedCopy
	committed map[string]bool
	server    *move.Server
}

type copyKey struct{ move, volume string }

// stagedCopy is a verified copy.
type stagedCopy struct {
	from, installed *volume
	// replaced is the folder that installed has taken the place of.
	replaced *volume
	writes   map[int]bool
}

func newMover(w *world) *mover {
	mv := &mover{w: w, effects: map[string]loop.Effect{}, copies: map[copyKey]*stagedCopy{}, committed: map[string]bool{}}
	ids := 0
	mv.server = &move.Server{
		Mover: &move.Mover{Nodes: mv, Login: func(context.Context, *store.Snapshot, *api.Task) string { return "" }},
		NewID: func() string { ids++; return fmt.Sprint("m", ids) },
		Now:   func() time.Time { return w.Now() },
		Current: func(context.Context) (*store.Snapshot, error) {
			for _, m := range w.machines {
				w.deliver(m)
				w.ask(m)
				w.deliver(m)
			}
			return w.Store.Read(), nil
		},
	}
	mv.server.Mover.Current = mv.server.Current
	return mv
}

// start moves a volume, or with an empty name drains from, and returns the refusal if there is one.
func (mv *mover) start(request *skep.PlanVolumeMovesRequest) error {
	plan, err := mv.server.PlanVolumeMoves(context.Background(), request)
	if err == nil {
		_, err = mv.server.StartVolumeMoves(context.Background(), &skep.StartVolumeMovesRequest{Plan: request, Confirmed: plan.Moves})
	}
	return err
}

func (mv *mover) cancel(volume string) error {
	_, err := mv.server.CancelVolumeMove(context.Background(), &skep.CancelVolumeMoveRequest{Volume: volume})
	return err
}

func (mv *mover) discard(volume string, m *machine) error {
	_, err := mv.server.DiscardVolumeCopy(context.Background(), &skep.DiscardVolumeCopyRequest{Volume: volume, NodeId: m.id})
	return err
}

// work makes one attempt at each effect.
func (mv *mover) work() {
	for _, target := range slices.Sorted(maps.Keys(mv.effects)) {
		if mv.effects[target].Do(context.Background(), mv.w.Store) == nil {
			delete(mv.effects, target)
		}
	}
}

// observe takes the effects that the loops have asked for, and checks the moves whose claims have just moved.
func (mv *mover) observe() {
	w := mv.w
	for _, e := range w.Runner.Effects() {
		target, _ := e.Key()
		mv.effects[target] = e
	}
	for _, m := range collection.VolumeMoves().All(w.Store.Read()) {
		if !m.Moved || mv.committed[m.Id] {
			continue
		}
		mv.committed[m.Id] = true
		mv.checkUploadsMoved(m)
		for _, v := range m.Volumes {
			c := mv.copies[copyKey{m.Id, v.Name}]
			if c == nil || c.installed == nil || !maps.Equal(c.from.writes, c.writes) || c.from.inUse() && !v.ReadOnly {
				w.Fatalf("move %s has moved the claims to %s without all of its data", m.Id, v.Name)
			}
			for at, d := range w.data {
				if d.in == c.from {
					c.from.outdatedFor = append(c.from.outdatedFor, at)
					w.data[at] = &datum{write: d.write, in: c.installed, serviceID: d.serviceID, engine: m.To.NodeId}
				}
			}
		}
	}
}

func (v *volume) inUse() bool {
	return v.machine != nil && slices.ContainsFunc(slices.Collect(maps.Values(v.machine.containers)), func(c *container) bool {
		return c.running && slices.Contains(c.volumes, v)
	})
}

func (mv *mover) reach(to pair.Machine) (*machine, error) {
	if m := mv.w.machineOf(to.Engine.GetId()); m != nil && mv.w.reports(m) && !m.hangs {
		return m, nil
	}
	return nil, model.Errorf(model.Unavailable, "its swarmd is not connected")
}

func (mv *mover) outcome() error {
	lost := mv.loseReply
	if lost {
		mv.loseReply = false
		return errors.New("the connection to its swarmd was lost")
	}
	return nil
}

func idOf(m *machine, volume string) string {
	id, _ := volumerecord.ID(m.disk, mountpoint(volume))
	return id
}

// Splice implements move.Nodes.
func (mv *mover) Splice(
	_ context.Context, from, to pair.Machine, send, _ *skep.NodeMoveRequest, _ func(uint64),
) (*skep.NodeMoveReply, error) {
	source, err := mv.reach(from)
	destination, other := mv.reach(to)
	if err := errors.Join(err, other); err != nil {
		return nil, err
	}
	planned := send.Volumes[0]
	switch v := source.volumes[planned.Name]; {
	case v == nil || idOf(source, v.name) != planned.Id:
		return nil, model.Errorf(model.Precondition, "it was deleted or replaced")
	case destination.full:
		return nil, model.Errorf(model.Precondition, "its disk is full")
	case send.LastPass && v.inUse() && !planned.ReadOnly:
		return nil, errors.New("a container still uses it")
	case send.LastPass:
		mv.copies[copyKey{send.MoveId, v.name}] = &stagedCopy{from: v, writes: maps.Clone(v.writes)}
	}
	return &skep.NodeMoveReply{}, mv.outcome()
}

// Ask implements move.Nodes.
func (mv *mover) Ask(_ context.Context, to pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	m, err := mv.reach(to)
	if err != nil {
		return nil, err
	}
	r, reply := message.GetMove(), &skep.NodeMoveReply{AvailableBytes: 1 << 40}
	reply.Folders = inspectFolders(m, r.Folders)
	for _, requested := range r.Volumes {
		name := requested.Name
		v, c := m.volumes[name], mv.copies[copyKey{r.MoveId, name}]
		installed := v != nil && c != nil && c.installed == v
		if path.IsAbs(name) {
			if r.Action == skep.NodeMoveRequest_CLEAN {
				mv.takeBackFolder(m, name, c)
			} else if err := mv.installFolder(m, requested, c); err != nil {
				return nil, err
			}
			continue
		}
		switch r.Action {
		case skep.NodeMoveRequest_INSPECT, skep.NodeMoveRequest_MEASURE:
			if v != nil {
				found := &skep.MovedVolume{Name: name, Id: idOf(m, name)}
				reply.Volumes = append(reply.Volumes, &skep.InspectedVolume{Volume: found, Empty: len(v.writes) == 0 || m.hidesWrites})
			}
		case skep.NodeMoveRequest_INSTALL:
			v = mv.w.volumeOn(m, name)
			outdated := requested.ReplacesId != "" && requested.ReplacesId == idOf(m, name)
			if c == nil || v.inUse() || len(v.writes) > 0 && !outdated && !installed {
				return nil, model.Errorf(model.Precondition, "a volume of that name has other data")
			}
			if !installed {
				mv.checkExpendable(v, "replaces")
				v.writes, v.outdatedFor, c.installed = maps.Clone(c.writes), nil, v
			}
			reply.VolumeIds = m.withID(reply.VolumeIds, name)
		case skep.NodeMoveRequest_CLEAN, skep.NodeMoveRequest_DISCARD:
			if installed || v != nil && r.Action == skep.NodeMoveRequest_DISCARD && idOf(m, name) == requested.Id {
				if mv.w.deleteVolume(m, name); v.machine == nil {
					mv.checkExpendable(v, "deletes")
				}
			}
		}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}}, mv.outcome()
}

// checkExpendable checks that v does not have the latest write of a slot, as far as the swarm has been told.
func (mv *mover) checkExpendable(v *volume, verb string) {
	for _, at := range mv.w.slots() {
		if d := mv.w.data[at]; d.in == v && d.reported && !d.forgotten {
			mv.w.Fatalf("a move %s the current copy of %v", verb, at)
		}
	}
}

// checkEnded checks that no move is left in a swarm that has come to rest.
func (mv *mover) checkEnded() {
	for _, m := range collection.VolumeMoves().All(mv.w.Store.Read()) {
		if m.Phase != skep.VolumeMove_ENDED || m.Staged && mv.w.machineOf(m.To.NodeId) != nil {
			mv.w.Fatalf("move %s is stuck: %v", m.Id, m)
		}
	}
}
