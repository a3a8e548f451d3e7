package store

import (
	"iter"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/store/trie"
)

// index maps a key to the IDs of the objects that have it. It has no methods, for the reason given at tableOf.
type index[K comparable] struct {
	sets trie.Map[K, ids]
}

// ids is a set of IDs, optimized for a single element.
type ids struct {
	one  string // set only if there is exactly one
	many *trie.Map[string, struct{}]
}

func (s ids) with(e *trie.Edit, id string) ids {
	switch {
	case s.many != nil:
		many := trie.Set(*s.many, e, id, struct{}{})
		return ids{many: &many}
	case s.one == "" || s.one == id:
		return ids{one: id}
	}
	many := trie.New[string, struct{}](xxhash.Sum64String)
	many = trie.Set(many, e, s.one, struct{}{})
	many = trie.Set(many, e, id, struct{}{})
	return ids{many: &many}
}

func (s ids) without(e *trie.Edit, id string) ids {
	if s.many == nil {
		if s.one == id {
			return ids{}
		}
		return s
	}
	many := trie.Delete(*s.many, e, id)
	if trie.Len(many) == 1 {
		for id := range trie.All(many) {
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
		for id := range trie.All(*s.many) {
			if !yield(id) {
				return
			}
		}
	}
}

func newIndex[K comparable](hash func(K) uint64) index[K] {
	return index[K]{trie.New[K, ids](hash)}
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
	return index[K]{trie.Collect(hash, len(groups), func(yield func(K, ids) bool) {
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
	many := trie.Collect(xxhash.Sum64String, len(members), func(yield func(string, struct{}) bool) {
		for _, o := range members {
			if !yield(o.GetId(), struct{}{}) {
				return
			}
		}
	})
	return ids{many: &many}
}

func addID[K comparable](x *index[K], e *trie.Edit, k K, id string) {
	set, _ := trie.Get(x.sets, k)
	x.sets = trie.Set(x.sets, e, k, set.with(e, id))
}

func dropID[K comparable](x *index[K], e *trie.Edit, k K, id string) {
	set, ok := trie.Get(x.sets, k)
	if !ok {
		return
	}
	if set = set.without(e, id); set == (ids{}) {
		x.sets = trie.Delete(x.sets, e, k)
		return
	}
	x.sets = trie.Set(x.sets, e, k, set)
}

// slots indexes tasks by service and slot. Tasks of a global service use slot 0.
type slots struct {
	services trie.Map[string, index[uint64]]
}

func newSlots() slots { return slots{trie.New[string, index[uint64]](xxhash.Sum64String)} }

// collectSlots builds the slot index in bulk.
func collectSlots(tasks []*api.Task) slots {
	services := groupBy(tasks, (*api.Task).GetServiceId)
	delete(services, "")
	return slots{trie.Collect(xxhash.Sum64String, len(services), func(yield func(string, index[uint64]) bool) {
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

func (x *slots) add(e *trie.Edit, t *api.Task) {
	group, ok := trie.Get(x.services, t.GetServiceId())
	if !ok {
		group = newIndex(hashSlot)
	}
	addID(&group, e, t.GetSlot(), t.GetId())
	x.services = trie.Set(x.services, e, t.GetServiceId(), group)
}

func (x *slots) drop(e *trie.Edit, t *api.Task) {
	group, _ := trie.Get(x.services, t.GetServiceId())
	dropID(&group, e, t.GetSlot(), t.GetId())
	if trie.Len(group.sets) == 0 {
		x.services = trie.Delete(x.services, e, t.GetServiceId())
		return
	}
	x.services = trie.Set(x.services, e, t.GetServiceId(), group)
}

// reindexTask updates the node and slot indexes.
func (s *Snapshot) reindexTask(e *trie.Edit, old, new *api.Task) {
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

func updateIndex[K comparable, T Object](e *trie.Edit, x *index[K], old, new T, key func(T) K) {
	var none K
	prev, cur := key(old), key(new)
	if prev == cur { // a nil object has the zero key
		return
	}
	if prev != none {
		dropID(x, e, prev, old.GetId())
	}
	if cur != none {
		addID(x, e, cur, new.GetId())
	}
}

// reindexService updates the secret and config indexes.
func (s *Snapshot) reindexService(e *trie.Edit, old, new *api.Service) {
	if old.GetSpec() == new.GetSpec() {
		return
	}
	for kind, id := range references(old.GetSpec().GetTask()) {
		dropID(s.references(kind), e, id, old.GetId())
	}
	for kind, id := range references(new.GetSpec().GetTask()) {
		addID(s.references(kind), e, id, new.GetId())
	}
}

// reindexVolume updates the index of volumes by node.
func (s *Snapshot) reindexVolume(e *trie.Edit, old, new *api.Volume) {
	for _, p := range old.GetPublishStatus() {
		dropID(&s.volumesOn, e, p.GetNodeId(), old.GetId())
	}
	for _, p := range new.GetPublishStatus() {
		addID(&s.volumesOn, e, p.GetNodeId(), new.GetId())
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
