package orchestrator

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// view counts the tasks in each slot, so that finding a service's size or next free slot needs no scan.
type view struct {
	services map[string]*slotTable
	// global is the set of global services and global jobs.
	global map[string]bool
	// moving counts the wanted tasks that are marked to move, by service ID.
	moving map[string]int
	// withdrawn holds the IDs of the tasks that wait out a stop delay, by service ID.
	withdrawn taskSets
	// blocked holds the IDs of the staged tasks that an old task may be blocking, by service ID.
	blocked taskSets
}

// slotTable holds the task counts of one service. It uses blocks because slot numbers are usually
// dense, but sparse numbers must not waste memory.
type slotTable struct {
	blocks map[uint64]*[blockSize]count
	tasks  int
	filled uint64 // occupied slots, excluding slot 0
	free   uint64 // slots 1 to free-1 are occupied
}

// count is the number of tasks in one slot.
type count struct {
	occupants int32 // not marked for removal
	wanted    int32 // meant to run
	all       int32
}

const blockSize = 64

// Build implements store.View.
func (v *view) Build(s *store.Snapshot) {
	v.services, v.global, v.moving = map[string]*slotTable{}, map[string]bool{}, map[string]int{}
	v.withdrawn, v.blocked = taskSets{}, taskSets{}
	for svc := range s.Services.All() {
		v.setMode(svc.GetId(), svc)
	}
	for t := range s.Tasks.All() {
		v.add(entryOf(t), 1)
	}
}

// Apply implements store.View.
func (v *view) Apply(c store.Change) {
	if c.Kind == store.KindService {
		svc, _ := c.New.(*api.Service)
		v.setMode(c.ID(), svc)
		return
	}
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	if before, after := entryOf(prev), entryOf(cur); before != after {
		v.add(before, -1)
		v.add(after, 1)
	}
}

// viewEntry is all that the view knows about a task. An entry without a service is not counted.
type viewEntry struct {
	service, task string
	slot          uint64

	occupies, wanted, moving, withdrawn, blocked bool
}

func entryOf(t *api.Task) viewEntry {
	return viewEntry{
		service:   t.GetServiceId(),
		task:      t.GetId(),
		slot:      t.GetSlot(),
		occupies:  occupies(t),
		wanted:    wanted(t),
		moving:    hasToMove(t),
		withdrawn: state.Withdrawn(t),
		blocked:   mayBeBlocked(t),
	}
}

func (v *view) setMode(id string, svc *api.Service) {
	if model.IsGlobal(svc.GetSpec()) {
		v.global[id] = true
		return
	}
	delete(v.global, id)
}

// slotOf returns the slot of t.
func (v *view) slotOf(t *api.Task) slotID {
	if v.global[t.GetServiceId()] {
		return slotID{node: t.GetNodeId()}
	}
	return slotID{number: t.GetSlot()}
}

func (v *view) add(e viewEntry, sign int32) {
	id := e.service
	if id == "" {
		return
	}
	s, ok := v.services[id]
	if !ok {
		s = &slotTable{blocks: map[uint64]*[blockSize]count{}, free: 1}
		v.services[id] = s
	}
	s.add(e.slot, sign, e.occupies, e.wanted)
	if s.tasks == 0 {
		delete(v.services, id)
	}
	if e.moving {
		if v.moving[id] += int(sign); v.moving[id] == 0 {
			delete(v.moving, id)
		}
	}
	if e.withdrawn {
		v.withdrawn.set(id, e.task, sign > 0)
	}
	if e.blocked {
		v.blocked.set(id, e.task, sign > 0)
	}
}

// taskSets holds task IDs by service ID. It has no empty set.
type taskSets map[string]map[string]bool

func (s taskSets) set(service, task string, member bool) {
	if s[service] == nil {
		s[service] = map[string]bool{}
	}
	mark(s[service], task, member)
	if len(s[service]) == 0 {
		delete(s, service)
	}
}

// movingServices returns the sorted IDs of the services that have a task marked to move.
func (v *view) movingServices() []string { return slices.Sorted(maps.Keys(v.moving)) }

// of returns the slot table of a service, or nil if it has no tasks.
func (v *view) of(service string) *slotTable { return v.services[service] }

func (s *slotTable) add(slot uint64, sign int32, occupies, wanted bool) {
	s.tasks += int(sign)
	block, ok := s.blocks[slot/blockSize]
	if !ok {
		block = new([blockSize]count)
		s.blocks[slot/blockSize] = block
	}
	c := &block[slot%blockSize]
	c.all += sign
	if wanted {
		c.wanted += sign
	}
	if occupies {
		before := c.occupants
		c.occupants += sign
		switch {
		case slot == 0:
		case before == 0:
			s.filled++
		case c.occupants == 0:
			s.filled--
			s.free = min(s.free, slot)
		}
	}
	if *block == ([blockSize]count{}) {
		delete(s.blocks, slot/blockSize)
	}
}

// count returns the task counts of a slot.
func (s *slotTable) count(slot uint64) count {
	if s == nil || s.blocks[slot/blockSize] == nil {
		return count{}
	}
	return s.blocks[slot/blockSize][slot%blockSize]
}

// size returns the number of occupied slots, excluding slot 0.
func (s *slotTable) size() uint64 {
	if s == nil {
		return 0
	}
	return s.filled
}

// missing returns the lowest vacant slot number, starting at 1.
func (s *slotTable) missing() uint64 {
	if s == nil {
		return 1
	}
	for s.count(s.free).occupants > 0 {
		s.free++
	}
	return s.free
}
