package verdict

import (
	"time"

	"skep/api"
	"skep/api/skep"
)

// Meter tells whether a task is busy. The zero value has no readings.
type Meter struct {
	// samples cover the last busyWindow, oldest first.
	samples []sample
}

type sample struct {
	*skep.TaskWork
	at time.Time
}

// Load is what a task uses within busyWindow.
type Load struct {
	cpu  time.Duration
	disk float64
}

// Add takes a reading, unless that is nil.
func (m *Meter) Add(work *skep.TaskWork, now time.Time) {
	if work == nil {
		return
	}
	m.samples = append(m.samples, sample{work, now})
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= busyWindow {
		m.samples = m.samples[1:]
	}
}

// ReadAt returns the time of the latest reading, or the zero time.
func (m *Meter) ReadAt() time.Time {
	if len(m.samples) == 0 {
		return time.Time{}
	}
	return m.samples[len(m.samples)-1].at
}

// used returns what the task has used between the first reading and the last.
func (m *Meter) used() (_ Load, within time.Duration) {
	if len(m.samples) == 0 {
		return Load{}, 0
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	return Load{
		cpu:  max(last.Cpu.AsDuration()-first.Cpu.AsDuration(), 0),
		disk: max(float64(last.DiskBytes)-float64(first.DiskBytes), 0),
	}, last.at.Sub(first.at)
}

// Full reports whether there are enough readings to call the task idle.
func (m *Meter) Full() bool {
	_, within := m.used()
	return within >= busyWindow
}

// Load extrapolates from the readings. It returns nil if there are fewer than two.
func (m *Meter) Load() *Load {
	used, within := m.used()
	if within <= 0 {
		return nil
	}
	scale := float64(busyWindow) / float64(within)
	return &Load{cpu: time.Duration(float64(used.cpu) * scale), disk: used.disk * scale}
}

// Busy reports whether t is busy.
func (m *Meter) Busy(t *api.Task) bool { return m.BusierThan(t, Load{}) }

// BusyOnDisk reports whether the task is busy even without its CPU time.
func (m *Meter) BusyOnDisk() bool {
	used, _ := m.used()
	return used.disk >= busyDisk
}

// BusierThan reports whether t is busy beyond what its usual load explains.
func (m *Meter) BusierThan(t *api.Task, usual Load) bool {
	threshold := busyCPU
	if perSecond := t.GetSpec().GetResources().GetLimits().GetNanoCpus(); perSecond > 0 {
		threshold = min(threshold, time.Duration(perSecond)*(busyWindow/time.Second)/2)
	}
	used, _ := m.used()
	return used.cpu >= threshold+usualMargin*usual.cpu || used.disk >= busyDisk+usualMargin*usual.disk
}
