package readiness

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// A task is busy if it has used busyCPU, or has read and written busyDisk, within busyWindow.
const (
	busyWindow = 10 * time.Second
	busyCPU    = 2 * time.Second
	busyDisk   = 2 << 20
)

// meter holds the readings of a task that cover the last busyWindow, oldest first.
type meter []sample

type sample struct {
	*skep.TaskWork
	at time.Time
}

func (m meter) with(work *skep.TaskWork, now time.Time) meter {
	m = append(m, sample{work, now})
	for len(m) > 1 && now.Sub(m[1].at) >= busyWindow {
		m = m[1:]
	}
	return m
}

func (m meter) full() bool { return len(m) > 0 && m[len(m)-1].at.Sub(m[0].at) >= busyWindow }

func (m meter) busy(t *api.Task) bool {
	if len(m) == 0 {
		return false
	}
	threshold := busyCPU
	if perSecond := t.GetSpec().GetResources().GetLimits().GetNanoCpus(); perSecond > 0 {
		threshold = min(threshold, time.Duration(perSecond)*(busyWindow/time.Second)/2)
	}
	first, last := m[0], m[len(m)-1]
	return last.Cpu.AsDuration()-first.Cpu.AsDuration() >= threshold || last.DiskBytes >= first.DiskBytes+busyDisk
}

// DataMounts returns the volumes and folders to which a task can write.
func DataMounts(spec *api.TaskSpec) []*api.Mount {
	return slices.DeleteFunc(slices.Clone(spec.GetContainer().GetMounts()), func(m *api.Mount) bool {
		return m.GetReadonly() || !claims.KindOf(nil, m).IsData()
	})
}

func hasData(t *api.Task) bool { return len(DataMounts(t.GetSpec())) > 0 }

// waitOf completes the wait of a task that has not been read yet. After a reboot, its swarmd may return after its engine.
func waitOf(s *store.Snapshot, t *api.Task) state.Wait {
	w := state.WaitOf(t)
	if w.For != "" && w.Since.IsZero() {
		w.Since = model.StateChangedAt(t)
		w.Data = hasData(t) && machineOf(s, t).Paired()
	}
	return w
}

// Waits returns the waits of the started tasks of a stack, by the name of their service.
func Waits(s *store.Snapshot, stack string) map[string][]state.Wait {
	waits := map[string][]state.Wait{}
	for svc := range s.Services.All() {
		if !state.FromCompose(svc.GetSpec()) || stackOf(svc.GetSpec().GetAnnotations()) != stack {
			continue
		}
		for t := range s.TasksOf(svc.GetId()) {
			if node, _ := s.Nodes.Get(t.GetNodeId()); started(t) && !model.NodeLost(node) {
				waits[store.NameOf(svc)] = append(waits[store.NameOf(svc)], waitOf(s, t))
			}
		}
	}
	return waits
}

// serviceAtWork returns a service of the stack that has a task at work, or "".
func (c candidate) serviceAtWork() string {
	waits := Waits(c.s, c.stack())
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		if slices.ContainsFunc(waits[name], func(w state.Wait) bool { return w.AtWork }) {
			return name
		}
	}
	return ""
}
