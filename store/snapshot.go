package store

import (
	"iter"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/store/trie"
)

// Snapshot is one state of the cluster. Outside a transaction it is immutable. Its
// objects always are: to change one, copy it with model.Shallow and write the copy.
type Snapshot struct {
	Nodes    Table[*api.Node]
	Services Table[*api.Service]
	Tasks    Table[*api.Task]

	slots  slots         // tasks by service and slot
	byNode index[string] // tasks

	*coldTables

	version uint64
	edit    *trie.Edit // owns the trie nodes created since begin, until seal
}

// coldTables is the rarely written part of a snapshot. It is copied only on write.
type coldTables struct {
	Networks   Table[*api.Network]
	Clusters   Table[*api.Cluster]
	Secrets    Table[*api.Secret]
	Configs    Table[*api.Config]
	Volumes    Table[*api.Volume]
	Extensions Table[*api.Extension]
	Resources  Table[*api.Resource]

	bySecret, byConfig index[string] // services
	byKind             index[string] // resources
	volumesOn          index[string] // volumes

	writer *trie.Edit // identifies the only snapshot that may modify this copy
}

func empty() *Snapshot {
	return &Snapshot{
		Nodes:    newTable[*api.Node](),
		Services: newTable[*api.Service](),
		Tasks:    newTable[*api.Task](),
		slots:    newSlots(),
		byNode:   newIndex[string](xxhash.Sum64String),
		coldTables: &coldTables{
			Networks:   newTable[*api.Network](),
			Clusters:   newTable[*api.Cluster](),
			Secrets:    newTable[*api.Secret](),
			Configs:    newTable[*api.Config](),
			Volumes:    newTable[*api.Volume](),
			Extensions: newTable[*api.Extension](),
			Resources:  newTable[*api.Resource](),
			bySecret:   newIndex[string](xxhash.Sum64String),
			byConfig:   newIndex[string](xxhash.Sum64String),
			byKind:     newIndex[string](xxhash.Sum64String),
			volumesOn:  newIndex[string](xxhash.Sum64String),
		},
	}
}

// Version returns the version of the last transaction in this state.
func (s *Snapshot) Version() uint64 { return s.version }

// TasksOf yields the tasks of a service, grouped by slot.
func (s *Snapshot) TasksOf(serviceID string) iter.Seq[*api.Task] {
	return func(yield func(*api.Task) bool) {
		s.edit.Share()
		group, _ := trie.Get(s.slots.services, serviceID)
		objects := s.Tasks.objects
		for _, set := range trie.All(group.sets) {
			if !yieldByID(objects, set, yield) {
				return
			}
		}
	}
}

// TasksInSlot yields the tasks, live and past, of one slot of a service.
func (s *Snapshot) TasksInSlot(serviceID string, number uint64) iter.Seq[*api.Task] {
	return func(yield func(*api.Task) bool) {
		s.edit.Share()
		group, _ := trie.Get(s.slots.services, serviceID)
		set, _ := trie.Get(group.sets, number)
		yieldByID(s.Tasks.objects, set, yield)
	}
}

// TasksOn yields the tasks that are assigned to a node.
func (s *Snapshot) TasksOn(nodeID string) iter.Seq[*api.Task] {
	return lookUp(s, &s.byNode, nodeID, &s.Tasks)
}

// ServicesUsingSecret yields the services whose spec refers to a secret.
func (s *Snapshot) ServicesUsingSecret(id string) iter.Seq[*api.Service] {
	return lookUp(s, &s.bySecret, id, &s.Services)
}

// ServicesUsingConfig yields the services whose spec refers to a config.
func (s *Snapshot) ServicesUsingConfig(id string) iter.Seq[*api.Service] {
	return lookUp(s, &s.byConfig, id, &s.Services)
}

// ResourcesOf yields the resources of a kind, which is the name of an extension.
func (s *Snapshot) ResourcesOf(kind string) iter.Seq[*api.Resource] {
	return lookUp(s, &s.byKind, kind, &s.Resources)
}

// VolumesOn yields the volumes with any publish status on a node, including pending
// ones.
func (s *Snapshot) VolumesOn(nodeID string) iter.Seq[*api.Volume] {
	return lookUp(s, &s.volumesOn, nodeID, &s.Volumes)
}

func lookUp[K comparable, T Object](s *Snapshot, x *index[K], k K, t *Table[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		s.edit.Share()
		set, _ := trie.Get(x.sets, k)
		yieldByID(t.objects, set, yield)
	}
}

// yieldByID yields the objects in set. It returns false if yield does.
func yieldByID[T Object](objects trie.Map[string, T], set ids, yield func(T) bool) bool {
	for id := range set.all() {
		if o, ok := trie.Get(objects, id); ok && !yield(o) {
			return false
		}
	}
	return true
}

// Get returns the object of T's kind with the given ID.
func Get[T Object](s *Snapshot, id string) (T, bool) {
	var none T
	if t := s.table(KindOf(none)); t != nil {
		if o := t.get(id); o != nil {
			return o.(T), true
		}
	}
	return none, false
}

func (s *Snapshot) table(kind Kind) table {
	switch kind {
	case KindNode:
		return asTable(&s.Nodes)
	case KindService:
		return asTable(&s.Services)
	case KindTask:
		return asTable(&s.Tasks)
	case KindNetwork:
		return asTable(&s.Networks)
	case KindCluster:
		return asTable(&s.Clusters)
	case KindSecret:
		return asTable(&s.Secrets)
	case KindConfig:
		return asTable(&s.Configs)
	case KindVolume:
		return asTable(&s.Volumes)
	case KindExtension:
		return asTable(&s.Extensions)
	case KindResource:
		return asTable(&s.Resources)
	}
	return nil
}

// tables yields all tables in kind order.
func (s *Snapshot) tables() iter.Seq2[Kind, table] {
	return func(yield func(Kind, table) bool) {
		for k := KindNode; k <= KindResource; k++ {
			if !yield(k, s.table(k)) {
				return
			}
		}
	}
}

// begin returns a working copy that may be written until it is sealed.
func (s *Snapshot) begin() *Snapshot {
	next := *s
	next.edit = new(trie.Edit)
	return &next
}

// seal makes a working copy immutable.
func (s *Snapshot) seal() { s.edit.Share() }

// replace replaces old with new in the table and indexes. One of them may be nil.
func (s *Snapshot) replace(kind Kind, old, new Object) {
	s.mutableTable(kind).replace(s.edit, old, new)
	s.reindex(kind, old, new)
}

// mutableTable returns a table for writing, copying coldTables if necessary.
func (s *Snapshot) mutableTable(kind Kind) table {
	// Services count as cold because bySecret and byConfig are in coldTables.
	if kind != KindTask && kind != KindNode && s.writer != s.edit {
		cold := *s.coldTables
		cold.writer = s.edit
		s.coldTables = &cold
	}
	return s.table(kind)
}

// reindex updates the secondary indexes for a change.
func (s *Snapshot) reindex(kind Kind, old, new Object) {
	switch kind {
	case KindTask:
		prev, _ := old.(*api.Task)
		cur, _ := new.(*api.Task)
		s.reindexTask(s.edit, prev, cur)
	case KindService:
		prev, _ := old.(*api.Service)
		cur, _ := new.(*api.Service)
		s.reindexService(s.edit, prev, cur)
	case KindResource:
		prev, _ := old.(*api.Resource)
		cur, _ := new.(*api.Resource)
		updateIndex(s.edit, &s.byKind, prev, cur, (*api.Resource).GetKind)
	case KindVolume:
		prev, _ := old.(*api.Volume)
		cur, _ := new.(*api.Volume)
		s.reindexVolume(s.edit, prev, cur)
	}
}
