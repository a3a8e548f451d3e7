package healthreport

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/health/problem"
	"skep/internal/state/pair"
)

const (
	// lateRenewal is the remaining fraction of a certificate's lifetime at which renewal is overdue.
	// Nodes renew after 50 to 80% of it.
	lateRenewal = 0.15
	// lateRoot is how long before the root expires a rotation is advised.
	lateRoot = 90 * 24 * time.Hour
	// maxWaiting limits the pending nodes listed for a root rotation.
	maxWaiting = 20
)

// checkCertificates reports expired and expiring certificates.
func (h *check) checkCertificates() {
	for _, m := range h.managers {
		if m.certificate == nil {
			continue
		}
		about := h.ofNode(m.NodeId)
		if m.Reachability == skep.ManagerHealth_UNREACHABLE { // it cannot renew
			about.causedBy = problem.NodeDown.ID(m.NodeId)
		}
		validity := m.certificate.NotAfter.Sub(m.certificate.NotBefore)
		switch left := m.certificate.NotAfter.Sub(h.Now); {
		case left <= 0:
			h.report(finding{
				kind: problem.CertificateExpired, about: about,
				what: fmt.Sprintf("the certificate of manager %s has expired", m.name()),
				why:  "it was not renewed in time, and the other managers now reject it",
			})
		case float64(left) < lateRenewal*float64(validity):
			h.report(finding{
				kind: problem.CertificateExpiring, about: about,
				what: fmt.Sprintf("the certificate of manager %s expires in %s", m.name(), durationText(left)),
				why:  "renewal is overdue, and the other managers will reject an expired certificate",
			})
		}
	}
	root, _ := ca.Leaf(h.Cluster.GetRootCa().GetCaCert())
	if root == nil {
		return
	}
	switch left := root.NotAfter.Sub(h.Now); {
	case left <= 0:
		h.report(finding{
			kind: problem.RootExpired, what: "the root certificate of the swarm has expired",
			why: "nodes can no longer authenticate each other",
		})
	case left < lateRoot && h.response.RootRotation == nil:
		h.report(finding{
			kind: problem.RootExpiring, what: "the root certificate of the swarm expires in " + durationText(left),
			why: "after that, nodes cannot authenticate each other",
		})
	}
}

// checkRotation reports the nodes that block a root rotation.
func (h *check) checkRotation() {
	for _, n := range h.response.RootRotation.GetWaiting() {
		if n.Reason == "" {
			continue
		}
		f := finding{
			kind: problem.RotationBlocked, about: h.ofNode(n.NodeId).because(h.node(n.NodeId)),
			what: "the root CA rotation is blocked by node " + cmp.Or(n.Hostname, n.NodeId), why: n.Reason,
		}
		if h.isManager(n.NodeId) {
			f.next = fmt.Sprintf("repair %s, or %s", f.about.name, removeManager(f.about.name))
		}
		h.report(f)
	}
}

// rotationProgress returns nil unless a root rotation is in progress.
func rotationProgress(cluster *api.Cluster, machines []pair.Machine) *skep.RootRotationProgress {
	bundle := cluster.GetRootCa().GetRootRotation().GetCaCert()
	target, _ := ca.Leaf(bundle)
	if target == nil {
		return nil
	}
	progress := &skep.RootRotationProgress{RootDigest: ca.HashOf(bundle)}
	for _, machine := range machines {
		countRotation(progress, target, machine)
	}
	slices.SortFunc(progress.Waiting, func(x, y *skep.WaitingNode) int {
		// List blocked nodes first, so that they survive truncation.
		return cmp.Or(strings.Compare(y.Reason, x.Reason), strings.Compare(x.Hostname, y.Hostname), strings.Compare(x.NodeId, y.NodeId))
	})
	progress.Waiting = progress.Waiting[:min(len(progress.Waiting), maxWaiting)]
	return progress
}

// countRotation adds n to a rotation's progress. A node has rotated when its certificate's issuer
// has the subject and key of the new root, which also covers the cross-signed intermediate.
func countRotation(progress *skep.RootRotationProgress, target *x509.Certificate, machine pair.Machine) {
	progress.Nodes++
	pending := slices.DeleteFunc(machine.Nodes(), func(n *api.Node) bool {
		info := n.GetDescription().GetTlsInfo()
		return bytes.Equal(info.GetCertIssuerSubject(), target.RawSubject) && bytes.Equal(info.GetCertIssuerPublicKey(), target.RawSubjectPublicKeyInfo)
	})
	if len(pending) == 0 {
		progress.Converged++
		return
	}
	n := pending[0]
	waiting := &skep.WaitingNode{NodeId: machine.Engine.GetId(), Hostname: machine.Engine.GetDescription().GetHostname()}
	switch certificate := n.GetCertificate().GetStatus(); {
	case n.GetStatus().GetState() == api.NodeStatus_DOWN:
		waiting.Reason = "it is down"
	case certificate.GetState() == api.IssuanceStatus_FAILED:
		waiting.Reason = "its certificate was refused: " + cmp.Or(certificate.GetErr(), "no reason given")
	case n.GetStatus().GetState() == api.NodeStatus_DISCONNECTED:
		waiting.Reason = "it is disconnected"
	}
	progress.Waiting = append(progress.Waiting, waiting)
}
