package controlapi

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// PreviewEviction describes what draining or removing a node does to local data and single replicas.
func (v *volumeClaims) PreviewEviction(
	_ context.Context, r *skep.PreviewEvictionRequest,
) (*skep.PreviewEvictionResponse, error) {
	s := v.control.store.Read()
	machine, err := findMachine(s, r.GetNodeId())
	if err != nil {
		return nil, err
	}
	reporter := orchestrator.NewMoveReporter(s, v.control.now())
	index := claims.NewIndex(s)
	swarm := placement.New(s, index)
	var warnings []string
	for _, n := range machine.Nodes() {
		for t := range s.TasksOn(n.GetId()) {
			if model.Wanted(t.GetDesiredState()) && model.HoldsResources(t.GetStatus().GetState()) {
				warnings = append(warnings, evictionWarnings(s, index, swarm, reporter, r, t)...)
			}
		}
	}
	if r.GetRemove() {
		warnings = append(warnings, removalWarnings(s, machine.Engine)...)
		warnings = append(warnings, hostUseWarnings(s, swarm, machine.Engine)...)
	}
	slices.Sort(warnings)
	return &skep.PreviewEvictionResponse{Warnings: slices.Compact(warnings)}, nil
}

// evictionWarnings describes the effects on one live task of the node.
func evictionWarnings(
	s *store.Snapshot, index *claims.Index, swarm placement.Swarm, reporter *orchestrator.MoveReporter, r *skep.PreviewEvictionRequest, t *api.Task,
) []string {
	svc, _ := s.Services.Get(t.GetServiceId())
	n, _ := s.Nodes.Get(t.GetNodeId())
	service, node, mounts := store.NameOf(svc), state.NodeName(n), index.Mounts(s, svc, t)
	held := len(mounts) > 0 && claims.WaitsForData(s, svc)
	restart := svc.GetSpec().GetTask().GetRestart()
	replaced := restart == nil || restart.GetCondition() != api.RestartPolicy_NONE || model.Job(svc.GetSpec())
	hasAlternative := claims.CanLeave(s, svc, n.GetId())
	tie := swarm.TieOf(svc)
	platformAdvice := placement.PlatformAdvice(s, svc.GetSpec(), n)
	waits := tie.Waits && (hasAlternative || platformAdvice != "") && !r.GetRemove()
	moves := !held && !waits && replaced && hasAlternative
	var warnings []string
	switch {
	case r.GetRemove(): // see removalWarnings
	case held:
		warnings = append(warnings, fmt.Sprintf("service %s stays with %s: its tasks on %s stop until the node is "+
			"active again, because the local-data policy is hold%s", service, claims.Names(mounts, n), node, moveDataAdvice(s, n)))
	case waits:
		advice := tie.ReleaseAdvice()
		if platformAdvice != "" {
			advice += "; also, " + platformAdvice
		}
		warnings = append(warnings, fmt.Sprintf("service %s stops until %s is active again, because %s; to let it go, %s",
			service, node, tie.Cause(), advice))
	case platformAdvice != "":
		warnings = append(warnings, fmt.Sprintf("service %s stops until %s is active again, because its image was built only for "+
			"that platform; %s", service, node, platformAdvice))
	case moves && len(mounts) > 0:
		warnings = append(warnings, fmt.Sprintf("service %s leaves %s behind on %s: %s",
			service, claims.Names(mounts, n), node, claims.HowToHold))
	}
	if moves {
		warnings = append(warnings, site.DrainWarnings(s, svc, n)...)
	}
	switch {
	case !moves || !claims.HasOneReplica(svc):
	case r.GetRemove() || n.GetStatus().GetState() != api.NodeStatus_READY:
		warnings = append(warnings, fmt.Sprintf("the only replica of service %s may still be running on %s when its "+
			"replacement starts", service, node))
	case !r.GetForce() && reporter.StartsFirst(t):
		warnings = append(warnings, twoCopies(svc))
	}
	return warnings
}

// moveDataAdvice names the drain that takes the data of n along, if there is another machine.
func moveDataAdvice(s *store.Snapshot, n *api.Node) string {
	if len(claims.Paired(s)) < 2 {
		return ""
	}
	return fmt.Sprintf("; to take the data along, run 'swarmctl node drain --move-data %s'", pair.Ref(s.Nodes.All(), n))
}

// hostUseWarnings names the services that wait for n only while it is in the swarm, because they use that host.
func hostUseWarnings(s *store.Snapshot, swarm placement.Swarm, n *api.Node) (warnings []string) {
	for svc := range s.Services.All() {
		if tie := swarm.TieOf(svc); tie.Rule == placement.UsesHost && tie.Node.GetId() == n.GetId() {
			warnings = append(warnings, fmt.Sprintf("service %s uses %s on %s, and will now start on another machine, and use that one's",
				store.NameOf(svc), placement.NameUses(tie.Uses), state.NodeName(n)))
		}
	}
	return warnings
}

func twoCopies(svc *api.Service) string {
	return fmt.Sprintf("service %s is start-first: two copies of its only replica run until the old one has stopped",
		store.NameOf(svc))
}

// removalWarnings names the claims on a node by what becomes of their slots.
func removalWarnings(s *store.Snapshot, n *api.Node) []string {
	byOutcome := map[string][]*skep.VolumeClaim{}
	for _, c := range claims.List(s) {
		if c.NodeId != n.GetId() || claims.StateOf(c) == claims.SupersededByMove {
			continue
		}
		svc, _ := s.Services.Named(c.Service)
		outcome := "tasks start without that data, because " + claims.HowToHold
		switch {
		case claims.StateOf(c) == claims.SupersededByRestore:
			outcome = "it was restored from a backup, so only later writes are lost with the node"
		case claims.StateOf(c).Left():
			outcome = "it was left behind earlier; copy what you need, then run 'swarmctl volume release'"
		case claims.WaitsForData(s, svc):
			outcome = "tasks wait until the machine joins again or you run 'swarmctl volume release', " +
				"because the local-data policy is hold"
		}
		byOutcome[outcome] = append(byOutcome[outcome], c)
	}
	var warnings []string
	for outcome, claimed := range byOutcome {
		warnings = append(warnings, fmt.Sprintf("node %s holds data of %s: %s",
			state.NodeName(n), claims.Summary(claimed), outcome))
	}
	return warnings
}

// rebalanceWarnings names the moves that leave data behind or run two copies of a single replica.
func rebalanceWarnings(s *store.Snapshot, reporter *orchestrator.MoveReporter, moves []scheduler.Move) []string {
	var warnings []string
	for _, move := range moves {
		svc, _ := s.Services.Get(move.Task.GetServiceId())
		n, _ := s.Nodes.Get(move.Task.GetNodeId())
		if mounts := claims.Mounts(svc, move.Task); len(mounts) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s.%d leaves %s behind on %s",
				store.NameOf(svc), move.Task.GetSlot(), claims.Names(mounts, n), state.NodeName(n)))
		}
		if claims.HasOneReplica(svc) && reporter.StartsFirst(move.Task) {
			warnings = append(warnings, twoCopies(svc))
		}
	}
	return warnings
}
