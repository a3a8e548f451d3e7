package cli

import (
	"testing"

	"skep/api"
	"skep/cli/command"
)

func TestTaskStoredWithoutANameIsListedUnderItsService(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 0)
	s.deploy("", &api.TaskStatus{State: api.TaskState_NEW})
	s.ctl("service", "ps", "web").expect(t, command.ExitOK, " web.1 ")
}
