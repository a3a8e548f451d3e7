package store

import (
	"iter"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/store/hamt"
)

// Snapshot is one state of the cluster. It never changes, unless it is that of a running
// transaction, and neither do the objects in it: whoever wants another state copies the level that differs
// (model.Shallow) and writes that in a transaction.
type Snapshot struct {
	Nodes    Table[*api.Node]
	Services Table[*api.Service]
	Tasks    Table[*api.Task]

	slots  slots         // tasks by service and slot
	byNode index[string] // tasks

	*seldom

	version uint64
	edit    *hamt.Edit // of the transaction whose working state this was; what it made is shared once it is sealed
}

// seldom is the part of a snapshot that few transactions write to: the others need not copy it.
type seldom struct {
	Networks   Table[*api.Network]
	Clusters   Table[*api.Cluster]
	Secrets    Table[*api.Secret]
	Configs    Table[*api.Config]
	Volumes    Table[*api.Volume]
	Extensions Table[*api.Extension]
	Resources  Table[*api.Resource]

	bySecret, byConfig index[string] // services
	byKind             index[string] // resources
	volumesOn          index[string] // by the nodes that they are published to

	writer *hamt.Edit // of the only snapshot that may write here
}

func empty() *Snapshot {
	return &Snapshot{
		Nodes:    newTable[*api.Node](),
		Services: newTable[*api.Service](),
		Tasks:    newTable[*api.Task](),
		slots:    newSlots(),
		byNode:   newIndex[string](xxhash.Sum64String),
		seldom: &seldom{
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

// TasksOf yields the tasks of a service, those in one slot one after the other.
func (s *Snapshot) TasksOf(serviceID string) iter.Seq[*api.Task] {
	return func(yield func(*api.Task) bool) {
		s.edit.Share()
		of, _ := s.slots.services.Get(serviceID)
		objects := s.Tasks.objects
		for _, set := range of.sets.All() {
			if !among(objects, set, yield) {
				return
			}
		}
	}
}

// TasksInSlot yields the tasks, live and past, of one slot of a service.
func (s *Snapshot) TasksInSlot(serviceID string, number uint64) iter.Seq[*api.Task] {
	return func(yield func(*api.Task) bool) {
		s.edit.Share()
		of, _ := s.slots.services.Get(serviceID)
		set, _ := of.sets.Get(number)
		among(s.Tasks.objects, set, yield)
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

// VolumesOn yields the volumes that are published to a node, or on their way there or back.
func (s *Snapshot) VolumesOn(nodeID string) iter.Seq[*api.Volume] {
	return lookUp(s, &s.volumesOn, nodeID, &s.Volumes)
}

func lookUp[K comparable, T Object](s *Snapshot, x *index[K], k K, t *Table[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		s.edit.Share()
		set, _ := x.sets.Get(k)
		among(t.objects, set, yield)
	}
}

// among yields the objects that have these IDs. It reports false when no more is wanted.
func among[T Object](objects hamt.Map[string, T], set ids, yield func(T) bool) bool {
	for id := range set.all() {
		if o, ok := objects.Get(id); ok && !yield(o) {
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
		return &s.Nodes
	case KindService:
		return &s.Services
	case KindTask:
		return &s.Tasks
	case KindNetwork:
		return &s.Networks
	case KindCluster:
		return &s.Clusters
	case KindSecret:
		return &s.Secrets
	case KindConfig:
		return &s.Configs
	case KindVolume:
		return &s.Volumes
	case KindExtension:
		return &s.Extensions
	case KindResource:
		return &s.Resources
	}
	return nil
}

// tables yields all of them in the order of their kinds.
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
	next.edit = new(hamt.Edit)
	return &next
}

// seal ends the writing: from here on the snapshot is as immutable as any.
func (s *Snapshot) seal() { s.edit.Share() }

// replace puts new in old's place, in the table and in the look-ups.
// Either may be nil, not both.
func (s *Snapshot) replace(kind Kind, old, new Object) {
	s.own(kind).replace(s.edit, old, new)
	s.move(kind, old, new)
}

// own returns the table of a kind, to be written to.
func (s *Snapshot) own(kind Kind) table {
	// Of services the look-ups by secret and config are there.
	if kind != KindTask && kind != KindNode && s.writer != s.edit {
		others := *s.seldom
		others.writer = s.edit
		s.seldom = &others
	}
	return s.table(kind)
}

// move keeps the look-ups as the table is.
func (s *Snapshot) move(kind Kind, old, new Object) {
	switch kind {
	case KindTask:
		was, _ := old.(*api.Task)
		is, _ := new.(*api.Task)
		s.moveTask(s.edit, was, is)
	case KindService:
		was, _ := old.(*api.Service)
		is, _ := new.(*api.Service)
		s.moveService(s.edit, was, is)
	case KindResource:
		was, _ := old.(*api.Resource)
		is, _ := new.(*api.Resource)
		move(s.edit, &s.byKind, was, is, (*api.Resource).GetKind)
	case KindVolume:
		was, _ := old.(*api.Volume)
		is, _ := new.(*api.Volume)
		s.moveVolume(s.edit, was, is)
	}
}
