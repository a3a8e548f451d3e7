package raft

import "time"

const (
	// paceWork is how long is worked on a snapshot at a time, paceRest how long nothing is done
	// then, at most.
	paceWork = 200 * time.Microsecond
	paceRest = 5 * time.Millisecond
	// paceSent is how much work follows from reading a snapshot for another member, in times as much:
	// it is sent, received, and written there.
	paceSent = 3
)

// pace makes whoever works on a snapshot rest as long as it works: nobody waits for that work, and
// it would have all the processors and the disk for longer than a write may take. Where the
// network or the disk is what takes long, the rest is short beside it.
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
