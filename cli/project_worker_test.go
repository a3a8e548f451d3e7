package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/cli/command"
)

const workerProject = `
services:
  worker: {image: 'worker:%d', restart: always, deploy: {replicas: %d, update_config: {parallelism: 0, monitor: 1m}}}
  web: {image: 'web:%d', restart: always, depends_on: [worker]}
`

func TestWorkerThatExitsByDesignIsNoProblem(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 4} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				up := func(worker, web int) {
					s.write("stack.yml", fmt.Sprintf(workerProject, worker, replicas, web))
					s.everyday("up").expect(s.t, command.ExitOK, "Deployed revision")
				}
				in := newInbox(s)
				up(1, 1)
				s.Wait(3 * time.Minute)
				for range 25 { // longer than a run and the restart delay
					s.Wait(2 * time.Second)
					r := s.everyday("status")
					r.expect(s.t, command.ExitOK, "Note: service app_worker has exited with status 0 and been restarted")
					r.lacks(s.t, "Critical", "Warning: service", "not converged", "no running task")
				}
				up(1, 2)
				up(2, 2) // its monitor period outlasts the first new tasks
				s.Wait(10 * time.Minute)
				in.mu.Lock()
				defer in.mu.Unlock()
				for _, m := range in.messages {
					if strings.Contains(m.String(), "app_worker") {
						s.t.Errorf("got the notification %v", m)
					}
				}
			})
		})
	}
}

func TestLongPullDoesNotMakeAnExitRoutine(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {worker: {image: slow-pull, restart: always}}")
		s.everyday("up").expect(s.t, command.ExitOK)
		s.Wait(5 * time.Minute)
		s.everyday("status").expect(s.t, command.ExitOK, "it exited", "times in a row")
	})
}
