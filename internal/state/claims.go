package state

import (
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
)

// LocalDataPolicy says what happens to a task while the node with its data cannot run it.
type LocalDataPolicy string

// The values of LocalDataLabel.
const (
	// LocalDataHold makes the task wait for the node.
	LocalDataHold LocalDataPolicy = "hold"
	// LocalDataMove starts the task on another node, without its data. Users know it as LeaveBehind.
	LocalDataMove LocalDataPolicy = "move"
)

// LeaveBehind is the name of LocalDataMove in messages and in input. It is never stored, because earlier releases reject it.
const LeaveBehind = "leave-behind"

// LeaveBehindLabel is how a user gives a service that policy.
const LeaveBehindLabel = LocalDataLabel + "=" + LeaveBehind

// Name returns the name of p for users.
func (p LocalDataPolicy) Name() string {
	if p == LocalDataMove {
		return LeaveBehind
	}
	return string(p)
}

// WithStoredPolicy returns the annotations of a service or cluster with the policy as it is stored. It does not modify a.
func WithStoredPolicy(a *api.Annotations) *api.Annotations {
	if a.GetLabels()[LocalDataLabel] != LeaveBehind {
		return a
	}
	a = proto.CloneOf(a)
	a.Labels[LocalDataLabel] = string(LocalDataMove)
	return a
}

// LocalDataPolicyOf returns the policy in the annotations of a service or cluster, or "" if there is none.
func LocalDataPolicyOf(a *api.Annotations) LocalDataPolicy {
	return LocalDataPolicy(a.GetLabels()[LocalDataLabel])
}

// CheckLocalDataLabel validates the policy in the labels of a service or cluster.
func CheckLocalDataLabel(labels map[string]string) error {
	if labels[LocalDataLabel] == string(LocalDataMove) {
		return nil
	}
	return checkChoice(labels, LocalDataLabel, string(LocalDataHold), LeaveBehind)
}

// VolumeClaimID returns the ID of the resource that stores c. A slot has one claim per volume, and one
// more for each node on which it left that volume behind.
func VolumeClaimID(c *skep.VolumeClaim) string {
	leftOn := ""
	if c.GetState() == skep.VolumeClaim_LEFT_BEHIND {
		leftOn = c.GetNodeId()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %q", c.GetSource(), c.GetService(), c.GetSlot(), leftOn))
	return fmt.Sprintf("%s.%x", VolumeClaimKind, sum[:16])
}

// VolumeClaimOf returns the claim that r stores, and false if r is nil or holds no claim.
func VolumeClaimOf(r *api.Resource) (*skep.VolumeClaim, bool) {
	c, ok := payloadOf[*skep.VolumeClaim](r, VolumeClaimKind)
	if ok {
		c.Since = r.GetMeta().GetUpdatedAt()
	}
	return c, ok
}

// VolumeClaimResource returns the resource that stores c. It fails if c has text that is not UTF-8.
func VolumeClaimResource(c *skep.VolumeClaim) (*api.Resource, error) {
	id := VolumeClaimID(c)
	return resourceWith(VolumeClaimKind, id, id, c)
}
