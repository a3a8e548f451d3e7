package enginesafe

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/model"
)

// NetworkProblem returns why no engine can use n and what to do about it, or "".
func NetworkProblem(n *api.Network) string {
	driver, ipam := n.GetDriverState(), n.GetIpam()
	needsIPAM := ipam != nil || driver.GetName() == model.OverlayDriver || model.IsIngress(n.GetSpec())
	if driver != nil && (ipam.GetDriver() != nil || !needsIPAM) {
		return ""
	}
	return fmt.Sprintf("network %s is unusable because Docker never allocated it, as happens if its subnet is in use or is IPv6: "+
		"remove the services that use it and then the network, and create them again with a free subnet",
		cmp.Or(n.GetSpec().GetAnnotations().GetName(), n.GetId()))
}

// TaskProblem returns why t must not be sent to its node, or "". A task that its node has prepared has shown
// that it is safe there.
func TaskProblem(t *api.Task) string {
	if t.GetStatus().GetState() >= api.TaskState_READY {
		return ""
	}
	for _, at := range t.GetNetworks() {
		if problem := NetworkProblem(at.GetNetwork()); problem != "" {
			return problem
		}
	}
	return ""
}

// Node returns n without its attachments to unusable networks.
func Node(n *api.Node) *api.Node {
	unusable := func(at *api.NetworkAttachment) bool { return at != nil && NetworkProblem(at.GetNetwork()) != "" }
	legacy := n.GetAttachment() // engines still read it
	if !unusable(legacy) && !slices.ContainsFunc(n.GetAttachments(), unusable) {
		return n
	}
	n = model.Shallow(n)
	n.Attachments = slices.DeleteFunc(slices.Clone(n.Attachments), unusable)
	if unusable(legacy) {
		n.Attachment = nil
	}
	return n
}
