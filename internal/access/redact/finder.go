package redact

import (
	"slices"

	"skep/api"
	"skep/store"
)

// Finder finds the confidential values of stored services, and reads each stack only once. It is not
// safe for concurrent use.
type Finder struct {
	snapshot *store.Snapshot
	specs    map[string][]*api.ServiceSpec // by stack; nil until the first use
	stacks   map[string]Values
}

// NewFinder returns a Finder for a snapshot.
func NewFinder(s *store.Snapshot) *Finder { return &Finder{snapshot: s, stacks: map[string]Values{}} }

// Stack returns the values in the current and previous specs of a stack. The caller must not modify them.
func (f *Finder) Stack(name string) Values {
	if name == "" {
		return nil
	}
	if f.specs == nil {
		f.specs = map[string][]*api.ServiceSpec{}
		for service := range f.snapshot.Services.All() {
			stack := stackOf(service.GetSpec())
			f.specs[stack] = append(f.specs[stack], service.GetSpec(), service.GetPreviousSpec())
		}
	}
	if f.stacks[name] == nil {
		f.stacks[name] = OfStack(f.snapshot, f.specs[name]...)
	}
	return f.stacks[name]
}

// Service returns the values that a text about a service or its tasks could contain.
func (f *Finder) Service(id string) Values { return f.Specs(SpecsOf(f.snapshot, id)...) }

// Specs is like Service, for a service with these specs. The first decides its stack.
func (f *Finder) Specs(specs ...*api.ServiceSpec) Values {
	if len(specs) == 0 {
		return Values{}
	}
	return Of(f.snapshot, f.Stack(stackOf(specs[0])), specs...)
}

// SpecsOf returns the current and previous spec of a service, and the other specs of its tasks.
func SpecsOf(s *store.Snapshot, serviceID string) []*api.ServiceSpec {
	var specs []*api.ServiceSpec
	if service, ok := s.Services.Get(serviceID); ok {
		specs = append(specs, service.GetSpec(), service.GetPreviousSpec())
	}
	for t := range s.TasksOf(serviceID) {
		// Equal specs share one pointer.
		if !slices.ContainsFunc(specs, func(spec *api.ServiceSpec) bool { return spec.GetTask() == t.GetSpec() }) {
			specs = append(specs, SpecOf(t))
		}
	}
	return specs
}

// SpecOf returns what a task has of its service's spec.
func SpecOf(t *api.Task) *api.ServiceSpec {
	return &api.ServiceSpec{Annotations: t.GetServiceAnnotations(), Task: t.GetSpec()}
}
