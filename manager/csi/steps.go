package csi

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/model"
)

// operation is a kind of CSI controller call.
type operation uint8

const (
	create operation = iota
	attach
	detach
	remove
)

// step is an operation on a volume and, for attach and detach, its node.
type step struct {
	op   operation
	node string
}

// due returns the steps that can run now. Detaches come first, because attaches may depend on them.
func due(v *api.Volume) []step {
	if v.GetVolumeInfo() == nil {
		if v.GetPendingDelete() {
			return []step{{op: remove}}
		}
		return []step{{op: create}}
	}
	var detaches, attaches []step
	published := 0
	for _, p := range v.GetPublishStatus() {
		switch {
		case p.GetNodeId() == "":
			continue
		case p.GetState() == api.VolumePublishStatus_PENDING_UNPUBLISH:
			detaches = append(detaches, step{detach, p.GetNodeId()})
		case p.GetState() == api.VolumePublishStatus_PENDING_PUBLISH:
			attaches = append(attaches, step{attach, p.GetNodeId()})
		default:
			published++
		}
	}
	switch {
	case model.Exclusive(v) && len(detaches)+published > 0:
		return detaches
	case model.Exclusive(v) && len(attaches) > 1:
		return attaches[:1]
	case len(detaches)+len(attaches)+published == 0 && v.GetPendingDelete():
		return []step{{op: remove}}
	}
	return append(detaches, attaches...)
}

// describe returns a fingerprint of steps. It changes when a node's driver ID becomes known.
func describe(v *api.Volume, steps []step) string {
	var b strings.Builder
	for _, d := range steps {
		fmt.Fprintf(&b, "%d %q %q,", d.op, d.node, model.PublishedTo(v, d.node).GetPublishContext()[model.CSINodeIDKey])
	}
	return b.String()
}
