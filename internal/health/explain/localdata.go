package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// explainLocalData explains a pending task that waits for the node with its data. It returns false for
// other tasks.
func explainLocalData(
	now time.Time, s *store.Snapshot, x *claims.Index, t *api.Task, e *skep.TaskExplanation, reporter *scheduler.Reporter,
) bool {
	if reason := claims.AwaitedMove(s, t); reason != "" {
		e.Cause, e.Verdict = skep.TaskExplanation_LOCAL_DATA, fmt.Sprintf("The task is waiting for its data: %s.", reason)
		e.Next = "wait; 'swarmctl volume moves' shows the progress"
		return true
	}
	if reason := x.AwaitedRestore(s, t); reason != "" {
		e.Cause, e.Verdict = skep.TaskExplanation_LOCAL_DATA, fmt.Sprintf("The task is waiting for its data: %s.", reason)
		e.Next = "wait; 'swarmctl volume restores' shows the progress"
		if m := x.AwaitedMachine(s, t); m != nil && reason == m.Reason() {
			e.Next = m.Advice(s)
		} else if !transfer.Restoring(s) {
			e.Next = "run 'swarmctl volume restore --all', which also says what to do about data that has no backup"
		}
		return true
	}
	if !claims.MayHaveLocalData(t.GetSpec()) {
		return false
	}
	if explainLaterImage(s, x, t, e) {
		return true
	}
	for _, h := range x.OutdatedFor(s, t) {
		if reason := claims.WhyAvoided(h); reason == t.GetStatus().GetErr() {
			e.Cause, e.Verdict = skep.TaskExplanation_LOCAL_DATA, fmt.Sprintf("The task does not start, because %s.", reason)
			e.Next = x.HowToStart(s, h)
			return true
		}
	}
	if t.GetNodeId() != "" {
		return false
	}
	homes, reason := x.Homes(s, t), t.GetStatus().GetErr()
	if node := awaitedReport(s, x, t); node != "" && reason == "" {
		e.Cause = skep.TaskExplanation_LOCAL_DATA
		e.Verdict = fmt.Sprintf("The task is waiting for node %s to report its volumes, for a minute at most.", node)
		return true
	}
	if len(homes) == 0 {
		return false
	}
	home := homes[0]
	elsewhere := slices.IndexFunc(homes, func(h claims.Home) bool { return h.Held && h.NodeID() != home.NodeID() })
	if elsewhere >= 0 && model.NodeLost(homes[elsewhere].Node) {
		home = homes[elsewhere] // nothing can move until that node is back
	}
	contradicted := slices.IndexFunc(homes, func(h claims.Home) bool { return h.Held && h.State.Contradicted() })
	switch {
	case reason == "":
		e.Cause = skep.TaskExplanation_PREDECESSOR
		e.Verdict = fmt.Sprintf("The task is waiting for an earlier task to stop on node %s, which has its %s.",
			home.Claim.Hostname, claims.DataName(home.Claim.Volume))
		return true
	case contradicted >= 0:
		h := homes[contradicted]
		e.Next = WithRestore(s, h.Claim, now, x.Advice(s, h.Copy))
	case elsewhere >= 0 && !model.NodeLost(home.Node):
		e.Next = cmp.Or(HowToUnite(s, home.Claim, homes[elsewhere].Claim), "mount only the volumes of one node, "+
			"or let one of the two nodes run all services that use them, and then run 'swarmctl volume move'")
	case home.Held:
		e.Next = fmt.Sprintf("%s; to start without the data, run '%s'", remedy(s, home), claims.ReleaseCommand(s, home.Claim))
		if len(homes) == 1 && !state.InProject(t) { // the label would also give up other data, and a project's at any later outage
			e.Next += " or set the label " + state.LeaveBehindLabel
		}
		if model.NodeLost(home.Node) {
			e.Next = WithRestore(s, firstSaved(s, homes, home, now), now, e.Next)
		}
	case reporter.On(t).Fits == 0: // it may leave its data, but has nowhere to go
		return false
	}
	e.Cause, e.Verdict = skep.TaskExplanation_LOCAL_DATA, fmt.Sprintf("The task is waiting for its data: %s.", reason)
	return true
}

// firstSaved returns the first claim on the node of lost that has a backup, or else that of lost.
func firstSaved(s *store.Snapshot, homes []claims.Home, lost claims.Home, now time.Time) *skep.VolumeClaim {
	for _, h := range homes {
		if h.NodeID() == lost.NodeID() && coverage.RestoreAdvice(s, h.Claim, now) != "" {
			return h.Claim
		}
	}
	return lost.Claim
}

// WithRestore returns some advice about lost data, preceded by the way to restore it if it has a backup.
func WithRestore(s *store.Snapshot, c *skep.VolumeClaim, now time.Time, advice string) string {
	if Disconnected(s, c) {
		return "reconnect the Docker Engine of node " + c.Hostname + ", as 'swarmctl cluster health' says for that node"
	}
	if n, _ := s.Nodes.Get(c.NodeId); pair.MachineOf(s.Nodes.Get, n).OnlyEngineDown() && !claims.FromBackup(c) {
		return StartDocker(pair.MachineOf(s.Nodes.Get, n)) // the data is not lost
	}
	restore := coverage.RestoreAdvice(s, c, now)
	if restore == "" {
		return advice
	}
	if claims.NewIndex(s).CopyOf(s, c).State == claims.Outdated { // both copies may be later than the backup
		return advice + "; " + restore
	}
	return restore + "; otherwise " + advice
}

// Disconnected reports whether the machine of a claim is up, and its engine only lacks the new address of a manager or
// of itself. Its tasks may still run, so a restore or a release would start a second copy.
func Disconnected(s *store.Snapshot, c *skep.VolumeClaim) bool {
	n, exists := s.Nodes.Get(c.NodeId)
	if !exists {
		return false
	}
	m := pair.MachineOf(s.Nodes.Get, n)
	return m.AddressMismatch() && !model.NodeLost(m.Swarmd) && !claims.NewIndex(s).CopyOf(s, c).State.Contradicted()
}

// awaitedReport returns the name of a node whose report t needs and which has yet to answer, or "".
func awaitedReport(s *store.Snapshot, x *claims.Index, t *api.Task) string {
	for _, id := range x.Witnesses(s, t) {
		if i := x.Inventory(id); i.GetAnswered() < i.GetRequested() {
			n, _ := s.Nodes.Get(id)
			return state.NodeName(n)
		}
	}
	return ""
}

// remedy says how a task can get to its data.
func remedy(s *store.Snapshot, home claims.Home) string {
	if home.Node == nil {
		return "join " + home.Claim.Hostname + " to the swarm again"
	}
	return bringBack(s, home.Node)
}
