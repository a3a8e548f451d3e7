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

// specCache speeds up model.Outdated for the tasks of one service spec. Tasks share spec pointers, so each distinct
// spec is compared once.
type specCache struct {
	sameTask     func(*api.TaskSpec) bool
	sameEndpoint func(*api.EndpointSpec) bool
}

func newSpecCache(want *api.ServiceSpec) specCache {
	return specCache{
		sameTask:     memoize(func(have *api.TaskSpec) bool { return proto.Equal(have, want.GetTask()) }),
		sameEndpoint: memoize(func(have *api.EndpointSpec) bool { return proto.Equal(have, want.GetEndpoint()) }),
	}
}

// outdated is model.Outdated. svc must have the spec for which the cache was made.
func (c specCache) outdated(svc *api.Service, t *api.Task, nodes Nodes) bool {
	if c.sameTask(t.GetSpec()) && c.sameEndpoint(t.GetEndpoint().GetSpec()) {
		return state.MissesPorts(t)
	}
	n, _ := nodes.Get(t.GetNodeId())
	return model.Outdated(svc, t, n)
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
