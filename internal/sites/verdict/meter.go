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

// usage is what a task has used between two readings.
type usage struct {
	cpu, within time.Duration
	disk        uint64
}

// used adds up the increases, because a counter falls when one of its processes exits.
func (m *Meter) used() (u usage) {
	for i := 1; i < len(m.samples); i++ {
		before, after := m.samples[i-1], m.samples[i]
		u.cpu += max(after.Cpu.AsDuration()-before.Cpu.AsDuration(), 0)
		u.disk += after.DiskBytes - min(before.DiskBytes, after.DiskBytes)
		u.within += after.at.Sub(before.at)
	}
	return u
}

// Full reports whether there are enough readings to call the task idle.
func (m *Meter) Full() bool { return m.used().within >= busyWindow }

// DiskTraffic extrapolates how many bytes the task reads and writes in busyWindow. It is 0 without two readings.
func (m *Meter) DiskTraffic() uint64 {
	used := m.used()
	if used.within <= 0 {
		return 0
	}
	return uint64(float64(used.disk) * float64(busyWindow) / float64(used.within))
}

// BusyOnDisk reports whether the task has more disk traffic than its usual one explains.
func (m *Meter) BusyOnDisk(usual uint64) bool { return m.used().disk >= busyDisk+usualMargin*usual }

// Busy reports whether t computes, or uses the disk. A task with a low CPU limit could never reach busyCPU, so half
// of its limit is enough.
func (m *Meter) Busy(t *api.Task) bool {
	threshold := busyCPU
	if perSecond := t.GetSpec().GetResources().GetLimits().GetNanoCpus(); perSecond > 0 {
		threshold = min(threshold, time.Duration(perSecond)*(busyWindow/time.Second)/2)
	}
	return m.used().cpu >= threshold || m.BusyOnDisk(0)
}
