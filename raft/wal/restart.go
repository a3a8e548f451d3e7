package wal

import "fmt"

// Restart discards all entries, flushed or not, and continues the log after the given
// index and term of a durable received snapshot. A non-nil state replaces the hard
// state. Restart is atomic; see [Config.Restart] for crash recovery. Errors are handled
// as in Flush.
func (l *Log) Restart(index, term uint64, state *HardState) error {
	if l.err != nil {
		return l.err
	}
	written, last := l.written, l.last
	if state != nil {
		l.state = *state
	}
	l.state = l.state.including(index, term)
	l.written, l.last = l.state, position{index, term}
	if err := l.startSegment(l.out.segment+1, l.out.offset, nil); err != nil {
		l.written, l.last = written, last
		err = fmt.Errorf("reset the raft log after entry %d: %w", index, err)
		l.fail(err)
		return err
	}
	l.entries = nil
	return nil
}

// including returns s advanced to cover a committed entry.
func (s HardState) including(index, term uint64) HardState {
	s.Commit = max(s.Commit, index)
	if s.Term < term {
		s.Term, s.Vote = term, 0
	}
	return s
}
