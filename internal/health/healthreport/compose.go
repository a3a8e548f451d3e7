package healthreport

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

// underCompose returns the containers in which Docker Compose has svc beside a task that runs or keeps restarting.
func underCompose(s *store.Snapshot, x *claims.Index, svc *api.Service) (found []claims.ComposeFinding) {
	for t := range s.TasksOf(svc.GetId()) {
		n, placed := s.Nodes.Get(t.GetNodeId())
		if !placed || !x.Reports(n) || !model.Wanted(t.GetDesiredState()) || model.Terminal(t.GetStatus().GetState()) {
			continue
		}
		for _, f := range x.UnderCompose(s, n, t) {
			if isProblem(s, x, t, f) && !slices.Contains(found, f) { // replicas may share the data
				found = append(found, f)
			}
		}
	}
	return found
}

// isProblem reports whether f is a container of the service of t that is known to exist at the same time as t.
func isProblem(s *store.Snapshot, x *claims.Index, t *api.Task, f claims.ComposeFinding) bool {
	switch f.Kind {
	case claims.ComposeWrites, claims.ComposeStopped, claims.ComposeNamesake, claims.ComposeStoppedNamesake:
		// A report that lacks the task may be from before "docker compose down". But a task that cannot have the port or the
		// lock of the other container ends too soon to be in any report.
		return isReported(x, t) || followsExit(s, t)
	case claims.ComposeDuplicates:
		return true
	case claims.ComposeRuns:
		return followsExit(s, t)
	default: // see outsideWriters
		return false
	}
}

// isReported reports whether the latest report of its node has the container of t.
func isReported(x *claims.Index, t *api.Task) bool {
	containers := x.Inventory(t.GetNodeId()).GetReport().GetContainers()
	return slices.ContainsFunc(containers, func(c *skep.TaskContainer) bool { return c.TaskId == t.GetId() })
}

// followsExit reports whether t replaces a task that has ended by itself, or that its engine could not start.
func followsExit(s *store.Snapshot, t *api.Task) bool {
	earlier := orchestrator.Before(s, t)
	if len(earlier) == 0 {
		return false
	}
	end := earlier[len(earlier)-1].GetStatus().GetState()
	return end == api.TaskState_FAILED || end == api.TaskState_COMPLETE || end == api.TaskState_REJECTED
}

// aboutComposeContainer returns the problem of a result of underCompose.
func aboutComposeContainer(svc *api.Service, f claims.ComposeFinding) finding {
	service, node := store.NameOf(svc), state.NodeName(f.Node)
	about := ofName(fmt.Sprintf("%s/%s/%s", f.Node.GetId(), svc.GetId(), f.Container))
	about.nodeID = f.Node.GetId()
	about.services = []string{service}
	down := fmt.Sprintf("run 'docker compose -p %s down' on %s, without --volumes", escape.Argument(f.Project), node)
	if f.Kind == claims.ComposeDuplicates {
		return finding{
			kind: problem.ComposeDuplicate, about: about,
			what: fmt.Sprintf("service %s also runs under Docker Compose on node %s, as container %s", service, node, f.Container),
			why:  "both may answer its visitors or do its work, and a deploy does not update that container",
			next: down + ", and deploy only with 'swarmctl up'",
		}
	}
	if f.Kind == claims.ComposeRuns {
		return finding{
			kind: problem.ComposeDuplicate, about: about,
			what: fmt.Sprintf("service %s fails on node %s, where Docker Compose runs it as container %s", service, node, f.Container),
			why:  "a task cannot start while Compose has its port, or a bridge with the name of its network",
			next: down + ", and deploy only with 'swarmctl up'",
		}
	}
	about.data = f.Data
	if f.Kind == claims.ComposeNamesake {
		return finding{
			kind: problem.OutsideWriter, about: about,
			what: fmt.Sprintf("container %s writes to %s of service %s on node %s", f.Container, claims.DataName(f.Data), service, node),
			why:  "Docker Compose seems to run the same service under another project name, and two writers can destroy the data",
			next: "unless the two can share it, " + down + ", then check the data",
		}
	}
	if f.Kind == claims.ComposeStopped || f.Kind == claims.ComposeStoppedNamesake {
		return finding{
			kind: problem.StoppedWriter, about: about,
			what: fmt.Sprintf("the stopped container %s could write to %s of service %s on node %s", f.Container, claims.DataName(f.Data), service, node),
			why:  "a reboot or Docker Compose can start it, and two writers can destroy the data",
			next: fmt.Sprintf("run 'docker rm %s' on %s, which keeps the data", f.Container, node),
		}
	}
	return finding{
		kind: problem.TwoWriters, about: about,
		what: fmt.Sprintf("service %s and container %s both write to %s on node %s", service, f.Container, claims.DataName(f.Data), node),
		why:  "Docker Compose runs the same service there, and two writers can destroy the data",
		next: down + ", then check the data",
	}
}
