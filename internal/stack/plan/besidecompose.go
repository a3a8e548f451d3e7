package plan

import (
	"context"
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// This file refuses a service that would run beside its own project under Docker Compose.

// CheckStart refuses a start or a restart, which gives existing services these specs, if Compose runs one of them
// on the same data.
func (s *Planner) CheckStart(ctx context.Context, specs []*api.ServiceSpec) error {
	if !slices.ContainsFunc(specs, hasData) {
		return nil
	}
	before, err := s.stateFor(ctx, specs...)
	if err != nil {
		return err
	}
	sim := newSimulation(before, s.Now())
	defer sim.Close()
	var started []*api.Service
	for _, spec := range specs {
		old, exists := before.Services.Named(spec.GetAnnotations().GetName())
		if !exists || !hasData(spec) {
			continue
		}
		svc := model.Updated(old, spec, false, s.Now())
		if _, err := sim.Store.Propose(func(tx *store.Tx) error { return tx.Update(svc) }); err != nil {
			return err
		}
		sim.Follow(svc.Id, false)
		started = append(started, svc)
	}
	if err := sim.Settle(ctx); err != nil {
		return err
	}
	for _, svc := range started {
		for _, note := range sim.writerNotes(svc) {
			if note.refuses {
				return object.ErrorOf(store.KindService, store.NameOf(svc), model.Errorf(model.Precondition, "%s", note.text))
			}
		}
	}
	return nil
}

// composeWriterNotes refuses a service that Compose still runs on the same data.
func (s *simulation) composeWriterNotes(svc *api.Service) (notes []volumeNote) {
	after := s.Store.Read()
	_, existed := s.Before.Services.Get(svc.GetId())
	for n := range after.Nodes.All() {
		if len(s.index().Inventory(n.GetId()).GetReport().GetComposeContainers()) == 0 {
			continue
		}
		for _, t := range s.wantedTasks(svc) {
			// Nothing ties a new service to the node that the simulation has chosen.
			mayGoThere := !existed && model.MeetsConstraints(n, t.GetSpec().GetPlacement())
			if n.GetId() != t.GetNodeId() && !mayGoThere {
				continue
			}
			for _, w := range s.index().ComposeWriters(after, n, t) {
				where := fmt.Sprintf("container %s writes to %s on %s", w.Container.Name, dataText(w.Data), state.NodeName(n))
				notes = append(notes, secondWriter(where, w.Container.Project, n, true))
			}
		}
	}
	return notes
}

// dataText names a volume or a folder as the other notes about writers do.
func dataText(source string) string {
	if path.IsAbs(source) {
		return source
	}
	return "volume " + source
}

// bridgeNotes refuses a task whose node has a bridge network with the name of one of the task's networks. Compose
// leaves such a bridge until "down", and Docker 29 takes it for the overlay.
func (s *simulation) bridgeNotes(svc *api.Service) (notes []volumeNote) {
	for _, t := range s.wantedTasks(svc) {
		n, _ := s.Before.Nodes.Get(t.GetNodeId())
		before, _ := s.Before.Tasks.Get(t.GetId())
		if !s.index().Reports(n) || before.GetStatus().GetState() >= api.TaskState_STARTING {
			continue
		}
		for _, a := range t.GetNetworks() {
			name := store.NameOf(a.GetNetwork())
			isOverlay := a.GetNetwork().GetDriverState().GetName() == "overlay"
			if !isOverlay || !slices.Contains(s.index().Inventory(n.GetId()).GetReport().GetBridgeNetworks(), name) {
				continue
			}
			if s.runsOnNetwork(n, a.GetNetwork()) { // an engine as old as 20.10 tells the two apart
				continue
			}
			text := fmt.Sprintf("it cannot join network %s on %s, which has a bridge network of that name; "+
				"run 'docker compose -p %s down' there first, without --volumes, or 'docker network rm %s' if Compose has not created it",
				name, state.NodeName(n), claims.StackOf(svc), escape.Argument(name))
			obstacle := composeObstacle{project: claims.StackOf(svc), node: state.NodeName(n), bridge: name}
			if hasComposeWriter(s.index().Inventory(n.GetId()).GetReport(), obstacle.project) {
				obstacle.bridge = ""
			}
			notes = append(notes, volumeNote{text: text, refuses: true, obstacle: obstacle})
		}
	}
	return notes
}

// runsOnNetwork reports whether a task runs on n with a network already.
func (s *simulation) runsOnNetwork(n *api.Node, network *api.Network) bool {
	isSame := func(a *api.NetworkAttachment) bool { return a.GetNetwork().GetId() == network.GetId() }
	for t := range s.Before.TasksOn(n.GetId()) {
		if t.GetStatus().GetState() == api.TaskState_RUNNING && slices.ContainsFunc(t.GetNetworks(), isSame) {
			return true
		}
	}
	return false
}

// wantedTasks returns the tasks that svc has after the deployment, oldest first. It leaves out those that had ended before.
func (s *simulation) wantedTasks(svc *api.Service) []*api.Task {
	return slices.DeleteFunc(slices.SortedFunc(s.Store.Read().TasksOf(svc.GetId()), model.ByCreation), func(t *api.Task) bool {
		before, _ := s.Before.Tasks.Get(t.GetId())
		return !model.Wanted(t.GetDesiredState()) || model.Terminal(before.GetStatus().GetState())
	})
}
