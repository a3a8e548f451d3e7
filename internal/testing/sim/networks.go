package sim

import "skep/api"

// unallocatedNetwork is a network that Docker created and failed to allocate.
const unallocatedNetwork = "void"

// checkEngineSurvives checks that the tasks sent to a node, and its own attachments, have what a Docker
// Engine dereferences.
func (w *world) checkEngineSurvives(node string) {
	check := func(owner string, attachments []*api.NetworkAttachment) {
		for _, at := range attachments {
			if n := at.GetNetwork(); n.GetDriverState() == nil || n.GetIpam().GetDriver() == nil {
				w.fail("the engine of %s panics: %s has the unallocated network %s", node, owner, n.GetId())
			}
		}
	}
	n, _ := w.Store.Read().Nodes.Get(node)
	check("the node", n.GetAttachments())
	for t := range w.Store.Read().TasksOn(node) {
		if assigned(t) {
			check("task "+t.GetId(), t.GetNetworks())
		}
	}
}
