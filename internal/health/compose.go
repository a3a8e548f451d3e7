package health

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/control/orchestrator"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// composeWriters returns the containers in which Docker Compose runs svc on the data of a task that runs or keeps restarting.
func composeWriters(s *store.Snapshot, x *claims.Index, svc *api.Service) []claims.ComposeWriter {
	var writers []claims.ComposeWriter
	for t := range s.TasksOf(svc.GetId()) {
		n, placed := s.Nodes.Get(t.GetNodeId())
		if !placed || !model.Wanted(t.GetDesiredState()) || model.Terminal(t.GetStatus().GetState()) {
			continue
		}
		found := x.ComposeWriters(s, n, t)
		// A report that lacks the task may be from before "docker compose down". But a task that cannot have the port or the
		// lock of the other container ends too soon to be in any report.
		if len(found) == 0 || !isReported(x, t) && !followsExit(s, t) {
			continue
		}
		for _, w := range found {
			if !slices.Contains(writers, w) { // replicas may share the data
				writers = append(writers, w)
			}
		}
	}
	return writers
}

// isReported reports whether the latest report of its node has the container of t.
func isReported(x *claims.Index, t *api.Task) bool {
	containers := x.Inventory(t.GetNodeId()).GetReport().GetContainers()
	return slices.ContainsFunc(containers, func(c *skep.TaskContainer) bool { return c.TaskId == t.GetId() })
}

// followsExit reports whether t replaces a task that has ended by itself.
func followsExit(s *store.Snapshot, t *api.Task) bool {
	earlier := orchestrator.Before(s, t)
	if len(earlier) == 0 {
		return false
	}
	end := earlier[len(earlier)-1].GetStatus().GetState()
	return end == api.TaskState_FAILED || end == api.TaskState_COMPLETE
}

func runsUnderCompose(svc *api.Service, w claims.ComposeWriter) finding {
	node := state.NodeName(w.Node)
	about := ofName(fmt.Sprintf("%s/%s/%s", w.Node.GetId(), svc.GetId(), w.Container.Name))
	about.nodeID = w.Node.GetId()
	about.services, about.data = []string{store.NameOf(svc)}, w.Data
	return finding{
		kind: problem.TwoWriters, about: about,
		what: fmt.Sprintf("service %s and container %s both write to %s on node %s",
			store.NameOf(svc), w.Container.Name, claims.DataName(w.Data), node),
		why: "Docker Compose runs the same service there, and two writers can destroy the data",
		next: fmt.Sprintf("run 'docker compose -p %s down' on %s, without --volumes, then check the data",
			escape.Argument(w.Container.Project), node),
	}
}
