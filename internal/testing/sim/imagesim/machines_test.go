package imagesim_test

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/machine/pairing/pairingserver"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// machine is an engine with its swarmd.
type machine struct {
	engine, swarmd, architecture string

	up, drained bool
	// serves means that swarmd is paired and listens. claimed means that the leader has not learned otherwise.
	serves, claimed bool
	pulled          map[string]bool
}

func (w *world) machineOf(t *api.Task) *machine {
	i := slices.IndexFunc(w.machines, func(m *machine) bool { return m.engine == t.GetNodeId() })
	return w.machines[i]
}

func (m *machine) active() bool { return m.up && !m.drained }

// runs reports whether an image has the platform of m.
func (m *machine) runs(image string) bool { return image != amd64Only || m.architecture == "amd64" }

// pulls reports whether the leader can expect m to pull an image.
func (m *machine) pulls(image string) bool {
	return m.runs(image) && (m.claimed || !state.IsShipped(image))
}

func (w *world) pairing(m *machine) (context.Context, *pairingserver.Server) {
	return rpc.WithCaller(w.t.Context(), rpc.Identity{NodeID: m.swarmd}), &pairingserver.Server{
		Members: func() []*api.RaftMember { return nil },
		Store:   w.Store, Challenge: func(string, string) (bool, error) { return true, nil },
	}
}

// startSwarmd starts and pairs the swarmd of a machine, which may find its port taken.
func (w *world) startSwarmd(m *machine, listens bool) {
	if !m.up {
		return
	}
	w.exec("node %s state=ready", m.swarmd)
	w.note("%s pairs; it listens: %t", m.swarmd, listens)
	r := &skep.PairRequest{EngineNodeId: m.engine, ServesImages: listens}
	if !listens {
		r.ImagesProblem = "the port is taken"
	}
	ctx, server := w.pairing(m)
	if _, err := server.Pair(ctx, r); err != nil {
		w.Fatalf("pair: %v", err)
	}
	m.serves, m.claimed = listens, listens
}

// stopSwarmd stops a swarmd. The engines may work for a while before the leader notices.
func (w *world) stopSwarmd(m *machine) {
	m.serves = false
	w.work(w.rand.IntN(3))
	w.exec("node %s state=down", m.swarmd)
	m.claimed = false
}

func (w *world) unpair(m *machine) {
	w.note("%s unpairs", m.swarmd)
	ctx, server := w.pairing(m)
	if _, err := server.Unpair(ctx, &skep.UnpairRequest{}); err != nil {
		w.Fatalf("unpair: %v", err)
	}
	m.serves, m.claimed = false, false
}

func (w *world) powerOff(m *machine) {
	m.up, m.serves, m.claimed = false, false, false
	w.exec("node %s state=down", m.swarmd)
	w.exec("node %s state=down", m.engine)
}

// powerOn starts the engine of a machine, but not yet its swarmd. Its containers have exited.
func (w *world) powerOn(m *machine) {
	if m.up {
		return
	}
	m.up = true
	w.exec("node %s state=ready", m.engine)
	for _, t := range w.Tasks() {
		if t.GetNodeId() == m.engine && t.GetStatus().GetState() == api.TaskState_RUNNING {
			w.report(t, api.TaskState_FAILED)
		}
	}
}

// work lets the loops settle and the engines advance each task by one state, the given number of times.
func (w *world) work(times int) {
	for range times {
		w.settle()
		for _, t := range w.Tasks() {
			if at := t.GetStatus().GetState(); at >= api.TaskState_ASSIGNED && !model.Terminal(at) && w.machineOf(t).up {
				w.advance(w.machineOf(t), t)
			}
		}
	}
	w.settle()
}

func (w *world) advance(m *machine, t *api.Task) {
	switch image, at := imageOf(t.GetSpec()), t.GetStatus().GetState(); {
	case !wanted(t):
		w.report(t, api.TaskState_SHUTDOWN)
	case at < api.TaskState_READY && state.IsShipped(image) && !m.pulled[image] && !m.serves:
		w.report(t, api.TaskState_REJECTED)
	case at < api.TaskState_READY:
		m.pulled[image] = true
		w.report(t, api.TaskState_READY)
	case at == api.TaskState_READY && t.GetDesiredState() == api.TaskState_RUNNING:
		w.report(t, api.TaskState_RUNNING)
	}
}

// report stores the state of a task, which has a container once it is prepared.
func (w *world) report(t *api.Task, reported api.TaskState) {
	w.note("task %s %s", t.GetId(), reported)
	status := &api.TaskStatus{State: reported, Timestamp: timestamppb.New(w.Now()), AppliedAt: timestamppb.New(w.Now())}
	if reported == api.TaskState_READY || t.GetStatus().GetContainer() != nil {
		status.RuntimeStatus = &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: t.GetId(), Pid: 1}}
	}
	t = model.Shallow(t)
	t.Status = status
	w.Do(w, func(tx *store.Tx) error { return tx.Update(t) })
}
