package cli

import "testing"

func TestServiceCommandsOnAScheduledJob(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("job", "run", "dump", "--image", "flaky", "--label", "skep.schedule=0 0 29 2 *").expect(s.t, ExitOK)
		s.ctl("service", "restart", "dump").expect(s.t, ExitError, "swarmctl job run dump")

		s.ctl("job", "run", "dump").expect(s.t, ExitFailed)
		s.ctl("service", "explain", "dump").expect(s.t, ExitOK, "The last run failed.", "swarmctl job history dump")

		s.write("repaired", "")
		s.ctl("job", "run", "dump").expect(s.t, ExitOK)
		s.ctl("service", "explain", "dump").lacks(s.t, "failed", "Task")
	})
}
