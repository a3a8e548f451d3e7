package state

import (
	"skep/api"
	"skep/internal/state/jobpb"
)

// StackJobID returns the ID and name of the resource that stores the runs of a stack's job.
func StackJobID(serviceID string) string { return StackJobKind + "." + serviceID }

// StackJobResource returns the resource that stores runs.
func StackJobResource(runs *jobpb.Runs) (*api.Resource, error) {
	id := StackJobID(runs.GetServiceId())
	return resourceWith(StackJobKind, id, id, runs)
}

// StackJobOf returns a copy of the runs in r, and false if r is nil, of another kind or unreadable.
func StackJobOf(r *api.Resource) (*jobpb.Runs, bool) { return payloadOf[*jobpb.Runs](r, StackJobKind) }
