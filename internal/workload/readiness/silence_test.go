package readiness_test

import (
	"testing"
	"time"

	"skep/api"
)

func TestStallDecidesNothing(t *testing.T) {
	t.Parallel()
	for want, status := range map[string]uint32{"ready": 200, "refused": 500} {
		t.Run(want, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.locked(func() { s.stalled = true })
				s.startFirst(200, status)
				s.outcome(10*time.Minute, "new", "starting")
				s.locked(func() { s.stalled = false })
				s.outcome(time.Minute, "new", want)
			})
		})
	}
}

func TestSilenceOfTheOldTaskExcusesNoError(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.locked(func() { s.unreachable = "old" })
		s.startFirst(200, 500)
		s.outcome(time.Minute, "new", "refused")
	})
}

func TestLostSwarmdPassesNoFailingVersion(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.deploy(nil)
		s.start("new")
		s.remove("old")
		s.setSwarmd(api.NodeStatus_DOWN)
		s.outcome(time.Minute, "new", "starting")
	})
}
