package volumedefs

import (
	"slices"
	"strconv"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// Loop returns the loop that records definitions. A key is the ID of a service, which may be gone.
func Loop() loop.Any {
	return loop.Loop[string]{
		Name: "volume-definitions",
		Keys: func(c store.Change, dirty func(string)) {
			old, _ := c.Old.(*api.Task)
			if t, ok := c.New.(*api.Task); !ok || t.GetNodeId() != old.GetNodeId() {
				mark(c.New, dirty)
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for service := range s.Services.All() {
				mark(service, dirty)
			}
			for t := range s.Tasks.All() {
				mark(t, dirty)
			}
		},
		Plan: plan,
	}
}

func mark(o store.Object, dirty func(string)) {
	switch o := o.(type) {
	case *api.Service:
		if hasDefinition(o.GetSpec().GetTask()) || hasDefinition(o.GetPreviousSpec().GetTask()) {
			dirty(o.GetId())
		}
	case *api.Task:
		if hasDefinition(o.GetSpec()) {
			dirty(o.GetServiceId())
		}
	}
}

func hasDefinition(spec *api.TaskSpec) bool {
	return slices.ContainsFunc(spec.GetContainer().GetMounts(), Defines)
}

func plan(_ *loop.Env, s *store.Snapshot, ids []string, out *loop.Plan[string]) {
	for i, id := range ids {
		for _, d := range ofService(s, id) {
			r, err := state.VolumeDefinitionResource(d)
			if _, exists := s.Resources.Get(r.GetId()); exists || err != nil { // no engine accepts such a name
				continue
			}
			if out.Full() {
				out.Again(ids[i:]...)
				return
			}
			_ = collection.VolumeDefinitions().Plan(s, out, d) // it was encoded above
		}
	}
}

// ofService returns the definitions of a service and its tasks. A task can have an older spec, or a
// name that a template gives only to its slot.
func ofService(s *store.Snapshot, id string) Definitions {
	service, _ := s.Services.Get(id)
	found := In(s, service.GetSpec(), service.GetPreviousSpec())
	for t := range s.TasksOf(id) {
		n, _ := s.Nodes.Get(t.GetNodeId())
		slot := anyID
		if t.GetSlot() != 0 {
			slot = strconv.FormatUint(t.GetSlot(), 10)
		}
		for _, m := range t.GetSpec().GetContainer().GetMounts() {
			if !Defines(m) || t.GetNodeId() == "" {
				continue
			}
			if name, ok := expand(m.GetSource(), t.GetServiceAnnotations(), n, slot); ok && !found.Cover([]string{name}) {
				found = append(found, &skep.VolumeDefinition{Name: name, Digest: Digest(m.GetVolumeOptions().GetDriverConfig())})
			}
		}
	}
	return found
}
