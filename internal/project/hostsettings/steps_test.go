package hostsettings

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"skep/api/skep"
	"skep/store"
)

func (s *swarm) stall(ctx context.Context, r *skep.NodeHostRequest) {
	s.mu.Lock()
	resume := s.stalled[r.GetExchange().GetTaskId()]
	s.mu.Unlock()
	if resume == nil || r.GetSurvey() != nil {
		return
	}
	select {
	case <-resume:
	case <-ctx.Done():
	}
}

func TestSlowRecreationBlocksNoOther(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		resume := make(chan struct{})
		s.after(func() { s.stalled = map[string]chan struct{}{"slow1": resume} })
		s.deploy("slow", withStick)
		for i := range 2 * maxSteps {
			s.deploy(fmt.Sprint("hub", i), withStick)
			s.expect(fmt.Sprint("hub", i, "1"), "READY told RUNNING")
		}
		s.expect("slow1", "PREPARING told READY")

		s.write(func(tx *store.Tx) error { return tx.Delete(s.task("slow1")) })
		if !slices.Contains(s.cleanup.Live, "slow1") {
			t.Errorf("the clean-up %v does not spare the exchange in progress", s.cleanup)
		}
		s.after(func() { close(resume) })
		if slices.Contains(s.cleanup.Live, "slow1") || len(s.recreated) != 2*maxSteps+1 {
			t.Errorf("got the clean-up %v after %d exchanges", s.cleanup, len(s.recreated))
		}
	})
}

func TestTaskWaitsForCleanupThatLacksIt(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(_ *testing.T, s *swarm) {
		s.deploy("first", withStick)
		resume := make(chan struct{})
		s.after(func() { s.stalled = map[string]chan struct{}{"": resume} })
		s.deploy("listed", withStick)
		s.expect("listed1", "READY told RUNNING")
		s.deploy("newer", withStick)
		s.expect("newer1", "PREPARING told READY")
		s.after(func() { close(resume) })
		s.expect("newer1", "READY told RUNNING")
	})
}
