package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// explainMachine explains a pending task of a project that waits for its machine. It returns false for other tasks.
func (x *Explainer) explainMachine(t *api.Task, e *skep.TaskExplanation) bool {
	if t.GetNodeId() != "" || !placement.Concerns(t) || t.GetStatus().GetErr() == "" {
		return false
	}
	report := x.reporter().On(t)
	d := placement.New(x.snapshot, x.claims()).Decide(t, reportedNodes{report.Misses}, x.now)
	if d.Reason() != t.GetStatus().GetErr() {
		return false
	}
	e.Cause, e.Verdict = skep.TaskExplanation_NO_NODE, "The task is waiting: "+d.Reason()+"."
	e.Next = howToGoOn(x.now, x.snapshot, d)
	if i := slices.IndexFunc(report.Misses, func(m scheduler.Miss) bool { return m.Node.GetId() == d.Node.Id }); i >= 0 && fit.Available(d.Node) {
		e.Verdict += " That node " + strings.Join(report.Misses[i].Lacks, ", and ") + "."
	}
	return true
}

// reportedNodes implements placement.Nodes. Only the scheduler remembers rejections.
type reportedNodes struct{ misses []scheduler.Miss }

func (r reportedNodes) Fits(n *api.Node) bool {
	return !slices.ContainsFunc(r.misses, func(m scheduler.Miss) bool { return m.Node.GetId() == n.GetId() })
}

func (reportedNodes) Refuses(*api.Node) bool { return false }

// howToGoOn says how a service without data gets its machine back, and what to do if that is lost.
func howToGoOn(now time.Time, s *store.Snapshot, d placement.Decision) string {
	n := d.Node
	switch {
	case d.Rule == placement.AwaitsReconnection:
		return "wait; if the node does not reconnect, it soon counts as down"
	case pair.MachineOf(s.Nodes.Get, n).OnlyEngineDown():
		return StartDocker(pair.MachineOf(s.Nodes.Get, n))
	case !model.NodeLost(n):
		return bringBack(s, n) + "; to run the service on another machine, " + d.ReleaseAdvice()
	case d.Rule == placement.NeedsProjectData:
		withoutBackup := fmt.Sprintf("%s; if it is lost, the service follows its project's data, which '%s' gives up",
			bringBack(s, n), claims.ReleaseCommand(s, d.Data))
		return WithRestore(s, d.Data, now, withoutBackup)
	}
	return fmt.Sprintf("%s; if it is lost, run 'swarmctl node rm %s', and the service starts on another machine",
		bringBack(s, n), pair.Ref(s.Nodes.All(), n))
}

// adviceForRemovedPin says how a service starts again that Skep has pinned to a removed node for its loopback ports or
// host settings. It returns "" for any other service.
func adviceForRemovedPin(s *store.Snapshot, svc *api.Service) string {
	pinned := mounts.PinOf(s, svc)
	_, nodeExists := s.Nodes.Get(pinned.GetNodeId())
	deployChooses := pinned.GetReason() == skep.NodePin_LOOPBACK || pinned.GetReason() == skep.NodePin_HOST_SETTINGS
	if nodeExists || !deployChooses {
		return ""
	}
	return "it is pinned to a node that has been removed: run 'swarmctl up' for its project, which chooses another machine"
}

// bringBack says how n can run a task again.
func bringBack(s *store.Snapshot, n *api.Node) string {
	switch {
	case model.NodeLost(n):
		return "start " + state.NodeName(n)
	case n.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE:
		return "run 'swarmctl node activate " + pair.Ref(s.Nodes.All(), n) + "'"
	}
	return "change the service or " + state.NodeName(n) + " so that the task fits there"
}

// StartDocker is the advice for a machine on which only Docker is down.
func StartDocker(m pair.Machine) string {
	name := state.NodeName(m.Engine)
	if m.AddressMismatch() || m.EngineHangs() {
		return "reconnect the Docker Engine of node " + name + ", as 'swarmctl cluster health' says for that node"
	}
	return "start Docker on " + name + " with 'systemctl start docker'; 'journalctl -u docker' there says why it is down"
}
