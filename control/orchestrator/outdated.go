package orchestrator

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// outdated reports whether an update of svc has to replace t.
func (p *planner) outdated(svc *api.Service, t *api.Task) bool {
	return !state.Scheduled(svc.GetSpec()) && model.Outdated(svc, t, p.nodeOf(t))
}

// supersedes reports whether a is up to date and b is outdated.
func (p *planner) supersedes(svc *api.Service, a, b *api.Task) bool {
	return !p.outdated(svc, a) && p.outdated(svc, b)
}

// differsFrom returns a predicate that reports whether a task differs from want, a precondition
// for being outdated. Tasks share spec pointers, so each distinct spec is compared once.
func differsFrom(want *api.ServiceSpec) func(*api.Task) bool {
	sameTask := memoize(func(have *api.TaskSpec) bool { return proto.Equal(have, want.GetTask()) })
	sameEndpoint := memoize(func(have *api.EndpointSpec) bool { return proto.Equal(have, want.GetEndpoint()) })
	return func(t *api.Task) bool {
		return !sameTask(t.GetSpec()) || !sameEndpoint(t.GetEndpoint().GetSpec()) || state.MissesPorts(t)
	}
}

// memoize caches the result of f by pointer.
func memoize[T any](f func(*T) bool) func(*T) bool {
	answers := map[*T]bool{}
	return func(v *T) bool {
		answer, known := answers[v]
		if !known {
			answer = f(v)
			answers[v] = answer
		}
		return answer
	}
}
