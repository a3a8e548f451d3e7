package readiness_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/internal/state"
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

// TestSiteOnTrialHasOnlyItsOwnRetries covers a site.
func TestRaisedRetriesProlongNoStart(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.edit(func(spec *api.ServiceSpec) {
			spec.Annotations.Labels["traefik.enable"] = "false"
			spec.Task.GetContainer().Healthcheck = &api.HealthConfig{StartPeriod: durationpb.New(time.Minute), Retries: 1}
		})
		s.listen("new")
		s.prepare("new")
		s.editTask("new", func(task *api.Task) { state.SetCheckRetries(task, 11) })
		s.report("new", api.TaskState_STARTING, "starting")
		s.outcome(89*time.Second, "new", "starting")
		s.outcome(3*time.Second, "new", "refused")
	})
}
