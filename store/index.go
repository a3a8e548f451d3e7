package store

import (
	"iter"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/store/hamt"
)

// index maps a key to the IDs of the objects that have it.
type index[K comparable] struct {
	sets hamt.Map[K, ids]
}

// ids is a set of IDs, optimized for a single element.
type ids struct {
	one  string // set only if there is exactly one
	many *hamt.Map[string, struct{}]
}

func (s ids) with(e *hamt.Edit, id string) ids {
	switch {
	case s.many != nil:
		many := s.many.Set(e, id, struct{}{})
		return ids{many: &many}
	case s.one == "" || s.one == id:
		return ids{one: id}
	}
	many := hamt.New[string, struct{}](xxhash.Sum64String).Set(e, s.one, struct{}{}).Set(e, id, struct{}{})
	return ids{many: &many}
}

func (s ids) without(e *hamt.Edit, id string) ids {
	if s.many == nil {
		if s.one == id {
			return ids{}
		}
		return s
	}
	many := s.many.Delete(e, id)
	if many.Len() == 1 {
		for id := range many.All() {
			return ids{one: id}
		}
	}
	return ids{many: &many}
}

// all yields the IDs in a deterministic order.
func (s ids) all() iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.many == nil {
			_ = s.one == "" || yield(s.one)
			return
		}
		for id := range s.many.All() {
			if !yield(id) {
				return
			}
		}
	}
}

func newIndex[K comparable](hash func(K) uint64) index[K] {
	return index[K]{hamt.New[K, ids](hash)}
}

func groupBy[K comparable, T Object](objects []T, key func(T) K) map[K][]T {
	groups := map[K][]T{}
	for _, o := range objects {
		k := key(o)
		groups[k] = append(groups[k], o)
	}
	return groups
}

// collect builds an index in bulk, which is much faster than adding each object.
func collect[K comparable, T Object](hash func(K) uint64, groups map[K][]T) index[K] {
	return index[K]{hamt.Collect(hash, len(groups), func(yield func(K, ids) bool) {
		for k, members := range groups {
			if !yield(k, idsOf(members)) {
				return
			}
		}
	})}
}

func idsOf[T Object](members []T) ids {
	if len(members) == 1 {
		return ids{one: members[0].GetId()}
	}
	many := hamt.Collect(xxhash.Sum64String, len(members), func(yield func(string, struct{}) bool) {
		for _, o := range members {
			if !yield(o.GetId(), struct{}{}) {
				return
			}
		}
	})
	return ids{many: &many}
}

func (x *index[K]) add(e *hamt.Edit, k K, id string) {
	set, _ := x.sets.Get(k)
	x.sets = x.sets.Set(e, k, set.with(e, id))
}

func (x *index[K]) drop(e *hamt.Edit, k K, id string) {
	set, ok := x.sets.Get(k)
	if !ok {
		return
	}
	if set = set.without(e, id); set == (ids{}) {
		x.sets = x.sets.Delete(e, k)
		return
	}
	x.sets = x.sets.Set(e, k, set)
}

// slots indexes tasks by service and slot. Tasks of a global service use slot 0.
type slots struct {
	services hamt.Map[string, index[uint64]]
}

func newSlots() slots { return slots{hamt.New[string, index[uint64]](xxhash.Sum64String)} }

// collectSlots builds the slot index in bulk.
func collectSlots(tasks []*api.Task) slots {
	services := groupBy(tasks, (*api.Task).GetServiceId)
	delete(services, "")
	return slots{hamt.Collect(xxhash.Sum64String, len(services), func(yield func(string, index[uint64]) bool) {
		for id, group := range services {
			if !yield(id, collect(hashSlot, groupBy(group, (*api.Task).GetSlot))) {
				return
			}
		}
	})}
}

// hashSlot places 32 consecutive slots in one trie node, because slots are usually
// created and updated in sequence.
func hashSlot(number uint64) uint64 {
	const block, width = 5, 20 // the low 20 bits are rotated right by 5
	return number>>block&(1<<(width-block)-1) | number&(1<<block-1)<<(width-block) | number>>width<<width
}

func (x *slots) add(e *hamt.Edit, t *api.Task) {
	group, ok := x.services.Get(t.GetServiceId())
	if !ok {
		group = newIndex(hashSlot)
	}
	group.add(e, t.GetSlot(), t.GetId())
	x.services = x.services.Set(e, t.GetServiceId(), group)
}

func (x *slots) drop(e *hamt.Edit, t *api.Task) {
	group, _ := x.services.Get(t.GetServiceId())
	if group.drop(e, t.GetSlot(), t.GetId()); group.sets.Len() == 0 {
		x.services = x.services.Delete(e, t.GetServiceId())
		return
	}
	x.services = x.services.Set(e, t.GetServiceId(), group)
}

// reindexTask updates the node and slot indexes.
func (s *Snapshot) reindexTask(e *hamt.Edit, old, new *api.Task) {
	updateIndex(e, &s.byNode, old, new, (*api.Task).GetNodeId)
	if old.GetServiceId() == new.GetServiceId() && old.GetSlot() == new.GetSlot() {
		return
	}
	if old.GetServiceId() != "" {
		s.slots.drop(e, old)
	}
	if new.GetServiceId() != "" {
		s.slots.add(e, new)
	}
}

func updateIndex[K comparable, T Object](e *hamt.Edit, x *index[K], old, new T, key func(T) K) {
	var none K
	prev, cur := key(old), key(new)
	if prev == cur { // a nil object has the zero key
		return
	}
	if prev != none {
		x.drop(e, prev, old.GetId())
	}
	if cur != none {
		x.add(e, cur, new.GetId())
	}
}

// reindexService updates the secret and config indexes.
func (s *Snapshot) reindexService(e *hamt.Edit, old, new *api.Service) {
	if old.GetSpec() == new.GetSpec() {
		return
	}
	for kind, id := range references(old.GetSpec().GetTask()) {
		s.references(kind).drop(e, id, old.GetId())
	}
	for kind, id := range references(new.GetSpec().GetTask()) {
		s.references(kind).add(e, id, new.GetId())
	}
}

// reindexVolume updates the index of volumes by node.
func (s *Snapshot) reindexVolume(e *hamt.Edit, old, new *api.Volume) {
	for _, p := range old.GetPublishStatus() {
		s.volumesOn.drop(e, p.GetNodeId(), old.GetId())
	}
	for _, p := range new.GetPublishStatus() {
		s.volumesOn.add(e, p.GetNodeId(), new.GetId())
	}
}

func (s *Snapshot) references(kind Kind) *index[string] {
	if kind == KindSecret {
		return &s.bySecret
	}
	return &s.byConfig
}

// references yields the secrets and configs that tasks of this spec need.
func references(spec *api.TaskSpec) func(yield func(Kind, string) bool) {
	return func(yield func(Kind, string) bool) {
		for _, r := range spec.GetContainer().GetSecrets() {
			if !yield(KindSecret, r.GetSecretId()) {
				return
			}
		}
		for _, r := range spec.GetContainer().GetConfigs() {
			if !yield(KindConfig, r.GetConfigId()) {
				return
			}
		}
		for _, r := range spec.GetResourceReferences() {
			switch r.GetResourceType() {
			case api.ResourceType_SECRET:
				if !yield(KindSecret, r.GetResourceId()) {
					return
				}
			case api.ResourceType_CONFIG:
				if !yield(KindConfig, r.GetResourceId()) {
					return
				}
			}
		}
	}
}
