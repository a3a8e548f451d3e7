package datasim

import (
	"strings"
	"testing"
	"time"

	"skep/api/skep"
)

// crashOn lets every container of m exit a second after its start, until ended holds.
func (s scene) crashOn(m *machine, ended func() bool) {
	s.t.Helper()
	for seconds := 0; !ended(); seconds++ {
		if seconds > 300 {
			s.t.Fatal("the operation does not end")
		}
		for range 8 {
			s.work()
		}
		s.Wait(time.Second)
		for _, c := range m.containers {
			c.running = false
		}
	}
}

func TestTaskThatExitsSoonAfterItsStartIsAFailure(t *testing.T) {
	t.Parallel()
	moveScene(t, "move", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.advanceTo(skep.VolumeMove_STARTING)
		s.crashOn(s.b, func() bool { return s.lastMove().Phase == skep.VolumeMove_ENDED })
		if m := s.lastMove(); !m.Moved || !strings.Contains(m.Failure, "db.1 failed on node b") {
			s.t.Errorf("got the move %v", m)
		}
	})
	restoreScene(t, "restore", "local-data=hold", func(s scene) {
		s.restoreTo(s.b)
		s.advanceRestoreTo(skep.VolumeRestore_STARTING)
		s.crashOn(s.b, func() bool { return s.lastRestore().Phase == skep.VolumeRestore_ENDED })
		if r := s.lastRestore(); !r.Restored || !strings.Contains(r.Failure, "service db") {
			s.t.Errorf("got the restore %v", r)
		}
	})
}
