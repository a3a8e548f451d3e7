package assignments

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// samePayload reports whether two versions of a secret or config are equivalent for a worker.
func samePayload(a, b proto.Message) bool {
	if a == b {
		return true
	}
	switch a := a.(type) {
	case *api.Secret:
		b, ok := b.(*api.Secret)
		return ok && a.GetInternal() == b.GetInternal() && same(a.GetSpec(), b.GetSpec())
	case *api.Config:
		b, ok := b.(*api.Config)
		return ok && same(a.GetSpec(), b.GetSpec())
	}
	return false
}

// AffectsAssignments reports whether a task change can affect its node's assignments. Most status reports cannot.
func AffectsAssignments(c store.Change) bool {
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	if prev == nil || cur == nil {
		return true
	}
	before, after := prev.GetStatus().GetState(), cur.GetStatus().GetState()
	return (before >= api.TaskState_ASSIGNED) != (after >= api.TaskState_ASSIGNED) ||
		model.Terminal(before) != model.Terminal(after) || !sameAssignment(prev, cur)
}

// asSent returns a task as its agent sees it. One that waits out a stop delay, or that swarmd is stopping, is still
// meant to run there, and one that waits for its host settings or its files is only to be prepared.
// An engine that reconnects and finds other labels on a task stops waiting for its health check.
func asSent(t *api.Task) *api.Task {
	stopIsWithheld := state.Withdrawn(t) || state.InDirectStop(t)
	if !stopIsWithheld && !state.HasStartLabels(t) && !state.BlockedBySwarmd(t) {
		return t
	}
	sent := model.Shallow(t)
	sent.DesiredState = state.DesiredOnAgent(t)
	if state.HasStartLabels(t) {
		state.ClearStartLabels(sent)
	}
	return sent
}

// sameAssignment reports whether two versions of a task are equal apart from status and metadata.
func sameAssignment(a, b *api.Task) bool {
	return a == b || state.DesiredOnAgent(a) == state.DesiredOnAgent(b) &&
		a.GetId() == b.GetId() &&
		a.GetServiceId() == b.GetServiceId() &&
		a.GetSlot() == b.GetSlot() &&
		a.GetNodeId() == b.GetNodeId() &&
		same(a.GetSpec(), b.GetSpec()) &&
		same(a.GetSpecVersion(), b.GetSpecVersion()) &&
		sameAnnotations(a.GetAnnotations(), b.GetAnnotations()) &&
		same(a.GetServiceAnnotations(), b.GetServiceAnnotations()) &&
		sameAll(a.GetNetworks(), b.GetNetworks()) &&
		same(a.GetEndpoint(), b.GetEndpoint()) &&
		same(a.GetLogDriver(), b.GetLogDriver()) &&
		sameAll(a.GetAssignedGenericResources(), b.GetAssignedGenericResources()) &&
		same(a.GetJobIteration(), b.GetJobIteration()) &&
		sameAll(a.GetVolumes(), b.GetVolumes())
}

// sameAnnotations ignores the labels that only managers use.
func sameAnnotations(a, b *api.Annotations) bool {
	return same(a, b) || a.GetName() == b.GetName() && len(a.GetIndices()) == 0 && len(b.GetIndices()) == 0 &&
		maps.Equal(state.WithoutTaskLabels(a.GetLabels()), state.WithoutTaskLabels(b.GetLabels()))
}

// same is proto.Equal with a fast path for shared pointers.
func same[M interface {
	comparable
	proto.Message
}](a, b M) bool {
	return a == b || proto.Equal(a, b)
}

func sameAll[M interface {
	comparable
	proto.Message
}](a, b []M) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !same(a[i], b[i]) {
			return false
		}
	}
	return true
}
