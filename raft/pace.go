package raft

import "time"

const (
	// paceWork is how long is worked on a snapshot at a time, paceRest how long nothing is done
	// then, at most.
	paceWork = 200 * time.Microsecond
	paceRest = 5 * time.Millisecond
)

// sendCost is the work of sending, receiving and writing a piece of a snapshot, where that of reading it is 1.
const sendCost = 3

// pace makes whoever works on a snapshot rest as long as it works, and as others work because of it: it would
// have all the processors and the disk for longer than a write may take. To wait for the network or the
// disk counts as work, which is why a rest is bounded.
type pace struct {
	stop <-chan struct{} // ends a rest
	// caused is how many times as much work elsewhere follows from this, for which it rests too.
	caused int
	since  time.Time
}

// rest is called between two pieces of work, and waits when it is time to.
func (p *pace) rest() {
	if p.since.IsZero() {
		p.since = time.Now()
		return
	}
	worked := time.Since(p.since)
	if worked < paceWork {
		return
	}
	rest := time.NewTimer(min(time.Duration(1+p.caused)*worked, paceRest))
	select {
	case <-rest.C:
	case <-p.stop:
		rest.Stop()
	}
	p.since = time.Now()
}
