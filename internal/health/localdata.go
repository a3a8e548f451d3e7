package health

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// maxAboutData limits the problems of each kind about local data.
const maxAboutData = 10

// checkLocalData reports where the data of a service is not where, or not what, its claims say.
func (h *check) checkLocalData() {
	s := h.Snapshot
	if s == nil {
		return
	}
	x := claims.NewIndex(s)
	listed := claims.List(s)
	var outdated, left, missing, unconfirmed, written []finding
	for _, c := range listed {
		home := x.HomeOf(s, c)
		_, inService := s.Services.Named(c.Service)
		switch {
		case c.Copied:
			if claims.OutdatedCopy(listed, c.Volume, c.NodeId) == c {
				outdated = append(outdated, outdatedCopy(listed, c))
			}
		case c.Restored && model.NodeLost(home.Node): // it matters only if that node returns
		case claims.LeftBehind(c):
			left = append(left, h.leftBehind(s, c))
		case c.Check == skep.VolumeClaim_DISCARDED || !inService: // the plan of its next deploy says so
		case claims.Contradicted(c.Check):
			missing = append(missing, finding{
				kind: problem.DataMissing, about: ofClaim(c, home.Node),
				what: fmt.Sprintf("task %s does not have its data in volume %s", claims.SlotName(c), c.Volume),
				why:  x.Contradiction(s, home), next: explain.WithRestore(s, c, h.Now, claims.WaysOut(s, c, c.Check)),
			})
		case c.Doubt != skep.VolumeClaim_NONE:
			unconfirmed = append(unconfirmed, unconfirmedClaim(s, x, home))
		}
	}
	for svc := range s.Services.All() {
		written = append(written, outsideWriters(s, x, svc)...)
	}
	h.reportSome(left, "more volumes were left behind", "their tasks moved to other nodes")
	h.reportSome(outdated, "more nodes have outdated copies of volumes", "the volumes were moved")
	h.reportSome(missing, "more replicas do not have their data", "the nodes report other volumes than the claims name")
	h.reportSome(unconfirmed, "more claims are unconfirmed", "the swarm was restored, or their nodes joined again")
	h.reportSome(written, "more containers outside the swarm write to its volumes", "two writers can destroy the data")
}

// reportSome reports the first findings of one kind, and one more that counts all of them.
func (h *check) reportSome(findings []finding, more, why string) {
	for _, f := range findings[:min(len(findings), maxAboutData)] {
		h.report(f)
	}
	if len(findings) > maxAboutData {
		next := findings[maxAboutData]
		h.report(finding{
			kind: next.kind, about: subject{causedBy: next.about.causedBy},
			what: fmt.Sprintf("%s, %d in all", more, len(findings)), why: why,
		})
	}
}

func ofClaim(c *skep.VolumeClaim, n *api.Node) subject {
	about := ofName(fmt.Sprintf("%s/%s/%s", c.NodeId, claims.SlotName(c), c.Volume))
	about.nodeID = c.NodeId
	if n != nil {
		about.nodeID = n.GetId()
	}
	return about
}

func (h *check) leftBehind(s *store.Snapshot, c *skep.VolumeClaim) finding {
	f := finding{
		kind: problem.DataLeftBehind, about: ofClaim(c, nil).because(h.node(c.NodeId)),
		what: fmt.Sprintf("task %s left %s behind on node %s", claims.SlotName(c), claims.DataName(c.Volume), c.Hostname),
		why:  fmt.Sprintf("it moved to node %s without that data", c.MovedToHostname),
		next: fmt.Sprintf("copy what you need from %s, then run '%s'", c.Hostname, claims.ReleaseCommand(s, c)),
	}
	if c.Restored {
		f.why = fmt.Sprintf("a backup of it was restored on node %s, and this copy may be newer", c.MovedToHostname)
	}
	if c.Lost {
		f.about = ofClaim(c, nil)
		f.what = fmt.Sprintf("task %s started without its data in volume %s", claims.SlotName(c), c.Volume)
		f.why = fmt.Sprintf("node %s no longer had the current copy", c.Hostname)
		f.next = fmt.Sprintf("restore the data if you need it, then run '%s'", claims.ReleaseCommand(s, c))
	}
	return f
}

func outdatedCopy(listed []*skep.VolumeClaim, c *skep.VolumeClaim) finding {
	about := ofName(c.NodeId + "/" + c.Volume)
	about.nodeID = c.NodeId
	f := finding{
		kind: problem.OutdatedCopy, about: about,
		what: fmt.Sprintf("node %s has an outdated copy of volume %s", c.Hostname, c.Volume),
		why:  "the volume was moved to node " + c.MovedToHostname,
		next: fmt.Sprintf("to free the space, run 'swarmctl volume discard %s --node %s'", c.Volume, c.Hostname),
	}
	if !claims.Superseded(listed, c) {
		f.why += ", but no node confirms that it has that data"
		f.next = "keep this copy, which may be the last, until 'swarmctl volume claims' shows the moved data as verified"
	}
	return f
}

func unconfirmedClaim(s *store.Snapshot, x *claims.Index, home claims.Home) finding {
	c := home.Claim
	why, silent := "the machine has joined again, and may have been rebuilt", []string{c.Hostname}
	if c.Doubt == skep.VolumeClaim_RESTORED {
		why = "the swarm was restored, and the data may have moved since the backup"
	}
	if c.Check == skep.VolumeClaim_VERIFIED {
		silent = nil
		for _, n := range x.Unheard(s) {
			silent = append(silent, state.NodeName(n))
		}
	}
	next := fmt.Sprintf("check the data on %s, then run '%s'", c.Hostname, claims.ConfirmCommand(s, c))
	if len(silent) > 0 && pair.MachineOf(s.Nodes.Get, home.Node).Paired() && !strings.HasPrefix(c.Volume, "/") {
		next = fmt.Sprintf("wait for swarmd to report from %s; or %s", strings.Join(silent, " and "), next)
	}
	return finding{
		kind: problem.DataUnconfirmed, about: ofClaim(c, home.Node).because(home.Node),
		what: fmt.Sprintf("it is not confirmed that %s on node %s has the current data of %s",
			claims.DataName(c.Volume), c.Hostname, claims.SlotName(c)),
		why: why, next: next,
	}
}

func outsideWriters(s *store.Snapshot, x *claims.Index, svc *api.Service) []finding {
	var findings []finding
	for _, w := range x.OutsideWriters(s, svc) {
		if onlyReads(svc, w.Volume) {
			continue
		}
		node := state.NodeName(w.Node)
		about := ofName(fmt.Sprintf("%s/%s/%s/%s", w.Node.GetId(), svc.GetId(), w.Volume, w.Container.Name))
		about.nodeID = w.Node.GetId()
		findings = append(findings, finding{
			kind: problem.OutsideWriter, about: about,
			what: fmt.Sprintf("container %s writes to volume %s of service %s on node %s",
				w.Container.Name, w.Volume, store.NameOf(svc), node),
			why:  "it runs outside the swarm, and two writers can destroy the data",
			next: fmt.Sprintf("run 'docker stop %s' on %s, or mount the volume read-only there", w.Container.Name, node),
		})
	}
	return findings
}

// onlyReads reports whether svc mounts a volume read-only, as one does that backs up another container's data.
func onlyReads(svc *api.Service, volume string) bool {
	mounts := svc.GetSpec().GetTask().GetContainer().GetMounts()
	mounted := func(readonly bool) bool {
		return slices.ContainsFunc(mounts, func(m *api.Mount) bool { return m.Source == volume && m.Readonly == readonly })
	}
	return mounted(true) && !mounted(false)
}
