package plan

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/images/imagechoice"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file refuses a service that would run at the same time as its own project's containers under Docker Compose.

// CheckStart returns an error if a start or a restart is unsafe: a Compose container writes to the data of one of the
// services, or Compose has run another image on that data. specs are the specs that the existing services would get.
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
				return lookup.ErrorOf(store.KindService, store.NameOf(svc), model.Errorf(model.Precondition, "%s", note.text))
			}
		}
	}
	for _, svc := range started {
		if err := checkImageOfStart(before, svc.Id); err != nil {
			return lookup.ErrorOf(store.KindService, store.NameOf(svc), err)
		}
	}
	return nil
}

// checkImageOfStart returns an error if a stopped service's image is no longer safe for its data. For example, the user
// stopped the stack and ran a newer Postgres on the same volume under Compose. The nodes report which images have run on
// which data, and imagechoice.CheckStart decides.
func checkImageOfStart(s *store.Snapshot, serviceID string) error {
	deployed, _ := s.Services.Get(serviceID)
	if !state.StackStopped(deployed.GetSpec()) {
		return nil
	}
	index := claims.NewIndex(s)
	var uses []*skep.ImageUse
	for _, m := range claims.Paired(s) {
		id := m.Engine.GetId()
		uses = append(uses, index.ImageUsesOn(s, id, index.Inventory(id).GetReport())...)
	}
	return imagechoice.CheckStart(deployed, stoppedAt(s, deployed), uses)
}

// stoppedAt returns when the last task of a stopped service ended. It falls back to the service's UpdatedAt only if no
// task is left, because every write to the service advances UpdatedAt.
func stoppedAt(s *store.Snapshot, svc *api.Service) time.Time {
	var ends []time.Time
	for t := range s.TasksOf(svc.Id) {
		ends = append(ends, model.StateChangedAt(t))
	}
	if len(ends) == 0 {
		return svc.GetMeta().GetUpdatedAt().AsTime()
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// underCompose returns the containers of Docker Compose that concern svc on the nodes where it may run.
func (s *simulation) underCompose(svc *api.Service) (found []claims.ComposeFinding) {
	after := s.Store.Read()
	_, existed := s.Before.Services.Get(svc.GetId())
	tasks := s.wantedTasks(svc)
	if len(tasks) == 0 && !existed { // a scheduled job starts later, without a plan
		tasks = append(tasks, claims.FirstTask(svc))
	}
	for _, t := range tasks {
		chosen := s.index().NodeFor(after, t)
		for _, n := range s.index().NodesWithInventory(after) {
			// The real scheduler may choose another node for a new service, so check every node that meets the constraints.
			mayGoThere := !existed && model.MeetsConstraints(n, t.GetSpec().GetPlacement())
			if n.GetId() != chosen.GetId() && !mayGoThere {
				continue
			}
			for _, f := range s.index().UnderCompose(after, n, t) {
				if !slices.Contains(found, f) { // replicas may share the data
					found = append(found, f)
				}
			}
		}
	}
	return found
}

// writerNotes returns the findings about containers outside the swarm that write to the data of svc.
func (s *simulation) writerNotes(svc *api.Service) (notes []volumeNote) {
	old, _ := s.Before.Services.Get(svc.GetId())
	underCompose := s.underCompose(svc)
	for _, f := range underCompose {
		switch f.Kind {
		case claims.ComposeWrites, claims.ComposeSharesVolume:
			notes = append(notes, s.secondWriter(f))
		case claims.ComposeSharesFolder:
			if !lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), f.Data) {
				notes = append(notes, s.secondWriter(f))
			}
		default: // see stoppedWriterNotes, duplicateNotes and copiesUnderOtherName
		}
	}
	for _, w := range s.index().OutsideWriters(s.Store.Read(), svc) {
		if !slices.ContainsFunc(underCompose, w.Is) {
			notes = append(notes, volumeNote{text: fmt.Sprintf("container %s writes to volume %s on %s, outside the swarm; "+
				"stop it unless the two can share the data", w.Container.Name, w.Volume, state.NodeName(w.Node))})
		}
	}
	return notes
}

// secondWriter returns the note for a container that runs. It is only a warning if the node's report may be outdated.
func (s *simulation) secondWriter(f claims.ComposeFinding) volumeNote {
	node := state.NodeName(f.Node)
	text := fmt.Sprintf("container %s writes to %s on %s for the Compose project %s, and a second writer can destroy the data; "+
		"run 'docker compose -p %[4]s down' there first, without --volumes", f.Container, dataText(f.Data), node, f.Project)
	return volumeNote{text: text, refuses: s.index().Reports(f.Node), obstacle: composeObstacle{project: f.Project, node: node}}
}

// stoppedWriterNotes refuses the first deploy of a service while a stopped Compose container has the same data: that
// container could start at a reboot, as a second writer. A deployed service is not refused, because a refusal would block
// a repair and leave the container as dangerous as before.
func (s *simulation) stoppedWriterNotes(svc *api.Service) (notes []volumeNote) {
	if _, existed := s.Before.Services.Get(svc.GetId()); existed {
		return nil
	}
	for _, f := range s.underCompose(svc) {
		if f.Kind != claims.ComposeStopped {
			continue
		}
		node := state.NodeName(f.Node)
		text := fmt.Sprintf("Compose still has the stopped container %s with %s on %s, which can start again at a reboot and destroy the data; "+
			"run 'docker compose -p %s down' there first, without --volumes, or 'docker rm %[1]s' to remove only that container",
			f.Container, dataText(f.Data), node, f.Project)
		obstacle := composeObstacle{project: f.Project, node: node, stopped: true}
		notes = append(notes, volumeNote{text: text, refuses: s.index().Reports(f.Node), obstacle: obstacle})
	}
	return notes
}

// duplicateNotes warns at the first deploy of a service that has no data, if Compose still runs the service. This is no
// refusal, because running both copies lets the user migrate from Compose without downtime.
func (s *simulation) duplicateNotes(svc *api.Service) (notes []volumeNote) {
	_, existed := s.Before.Services.Get(svc.GetId())
	if existed || len(s.bridgeNotes(svc)) > 0 {
		return nil
	}
	for _, f := range s.underCompose(svc) {
		if f.Kind == claims.ComposeRuns && s.index().Reports(f.Node) {
			notes = append(notes, volumeNote{text: fmt.Sprintf("Compose still runs it on %s as container %s, which keeps its ports and gets a share "+
				"of its visitors and work; run 'docker compose -p %s down' there, without --volumes", state.NodeName(f.Node), f.Container, f.Project)})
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
			if note := (volumeNote{text: text, refuses: true, obstacle: obstacle}); !slices.Contains(notes, note) { // replicas may share a node
				notes = append(notes, note)
			}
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

// wantedTasks returns the tasks that svc has after the deployment, oldest first, except tasks that were told to stop
// and tasks that had already ended before the deployment.
func (s *simulation) wantedTasks(svc *api.Service) []*api.Task {
	return slices.DeleteFunc(slices.SortedFunc(s.Store.Read().TasksOf(svc.GetId()), model.ByCreation), func(t *api.Task) bool {
		before, _ := s.Before.Tasks.Get(t.GetId())
		return !model.Wanted(t.GetDesiredState()) || model.Terminal(before.GetStatus().GetState())
	})
}
