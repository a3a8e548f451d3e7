package healthreport

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/state"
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
	absent := unrestored(s, x)
	h.reportUnrestored(absent)
	found := map[problem.Kind][]finding{}
	for _, claim := range listed {
		if slices.ContainsFunc(absent, func(i *coverage.Item) bool { return i.Has(claim) }) {
			continue
		}
		c := x.CopyOf(s, claim)
		if c.State == claims.SupersededByMove && claims.OutdatedCopy(listed, claim.Volume, claim.NodeId) != claim {
			continue // another record stands for that volume, or it is in use again
		}
		if f, wrong := h.aboutCopy(x, c); wrong {
			found[f.kind] = append(found[f.kind], f)
		}
	}
	for svc := range s.Services.All() {
		containers := underCompose(s, x, svc)
		for _, c := range containers {
			f := aboutComposeContainer(svc, c)
			found[f.kind] = append(found[f.kind], f)
		}
		found[problem.OutsideWriter] = append(found[problem.OutsideWriter], outsideWriters(s, x, svc, containers)...)
	}
	h.reportSome(found[problem.DataLeftBehind], "more volumes were left behind", "their tasks moved to other nodes")
	h.reportSome(found[problem.OutdatedCopy], "more nodes have outdated copies of volumes", "the volumes were moved")
	h.reportSome(found[problem.DataMissing], "more replicas do not have their data", "the nodes report other volumes than the claims name")
	h.reportSome(found[problem.DataUnconfirmed], "more claims are unconfirmed", "the swarm was restored, or their nodes joined again")
	h.reportSome(splitVolumes(s, listed), "more volumes are split between nodes", "their replicas each have their own copy")
	h.reportSome(found[problem.TwoWriters], "more services also run under Docker Compose, on the same data", "two writers can destroy the data")
	h.reportSome(found[problem.StoppedWriter], "more stopped containers could write to the data of services", "a reboot or Docker Compose can start them")
	h.reportSome(found[problem.ComposeDuplicate], "more services also run under Docker Compose", "a deploy does not update those containers")
	h.reportSome(found[problem.OutsideWriter], "more containers outside the swarm write to its volumes", "two writers can destroy the data")
}

// aboutCopy returns the problem of a copy, if it has one.
func (h *check) aboutCopy(x *claims.Index, c claims.Copy) (_ finding, wrong bool) {
	s, claim := h.Snapshot, c.Claim
	if _, serviceExists := s.Services.Named(claim.Service); !serviceExists && !c.State.Left() {
		return finding{}, false // the plan of its next deploy says so
	}
	if c.State == claims.SupersededByRestore && model.NodeLost(c.Node) {
		return finding{}, false // it matters only if that node returns
	}
	if c.State.Superseded() && x.Gone(c) {
		return finding{}, false
	}
	f := finding{why: x.Reason(s, c), next: x.Advice(s, c)}
	slot, data := claims.SlotName(claim), claims.DataName(claim.Volume)
	switch c.State {
	case claims.SupersededByMove:
		f.kind, f.about = problem.OutdatedCopy, ofName(claim.NodeId+"/"+claim.Volume)
		f.about.nodeID = claim.NodeId
		f.what = fmt.Sprintf("node %s has an outdated copy of %s", claim.Hostname, data)
	case claims.LeftBehind, claims.SupersededByRestore:
		f.kind, f.about = problem.DataLeftBehind, ofClaim(claim, nil).because(h.node(claim.NodeId))
		f.what = fmt.Sprintf("task %s left %s behind on node %s", slot, data, claim.Hostname)
	case claims.Lost:
		f.kind, f.about = problem.DataLeftBehind, ofClaim(claim, nil)
		f.what = fmt.Sprintf("task %s started without its data in %s", slot, data)
	case claims.Missing, claims.Replaced, claims.Outdated, claims.Ambiguous:
		f.kind, f.about = problem.DataMissing, ofClaim(claim, c.Node)
		f.what = fmt.Sprintf("task %s does not have its data in %s", slot, data)
		f.next = explain.WithRestore(s, claim, h.Now, f.next)
	case claims.Unconfirmed:
		f.kind, f.about = problem.DataUnconfirmed, ofClaim(claim, c.Node).because(c.Node)
		f.what = fmt.Sprintf("it is not confirmed that %s on node %s has the current data of %s", data, claim.Hostname, slot)
		if model.NodeLost(c.Node) {
			f.next = explain.WithRestore(s, claim, h.Now, fmt.Sprintf("start %s; if it is permanently lost, run '%s' to start without the data",
				claim.Hostname, claims.ReleaseCommand(s, claim)))
		}
	default:
		return finding{}, false
	}
	f.about.services = []string{claim.Service}
	return f, true
}

// reportSome reports the first findings of one kind, and one more that counts all of them.
func (h *check) reportSome(findings []finding, more, why string) {
	findings = h.relatedFirst(findings)
	for _, f := range findings[:min(len(findings), maxAboutData)] {
		h.report(f)
	}
	if len(findings) > maxAboutData {
		next := findings[maxAboutData]
		h.report(finding{
			kind: next.kind, about: subject{causedBy: next.about.causedBy},
			what: fmt.Sprintf("%s, %d in all", more, len(findings)), why: why,
			minor: !slices.ContainsFunc(findings[maxAboutData:], func(f finding) bool { return !f.minor }),
		})
		h.response.Problems[len(h.response.Problems)-1].Relation = h.relationOf(next)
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

// outsideWriters leaves out the containers in reported.
func outsideWriters(s *store.Snapshot, x *claims.Index, svc *api.Service, reported []claims.ComposeFinding) []finding {
	var findings []finding
	for _, w := range x.OutsideWriters(s, svc) {
		if onlyReads(svc, w.Volume) || slices.ContainsFunc(reported, w.Is) {
			continue
		}
		node := state.NodeName(w.Node)
		about := ofName(fmt.Sprintf("%s/%s/%s/%s", w.Node.GetId(), svc.GetId(), w.Volume, w.Container.Name))
		about.nodeID = w.Node.GetId()
		about.services, about.data = []string{store.NameOf(svc)}, w.Volume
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
