package testcluster

import (
	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/internal/engine/nodelink"
)

// executor returns the executor for the machine's next start.
func (m *Machine) executor() exec.Executor {
	if m.Inside == nil {
		return m.Tasks
	}
	return enterable{Executor: m.Tasks, inside: m.Inside}
}

// enterable is an executor whose tasks accept sessions.
type enterable struct {
	*fake.Executor
	inside nodelink.Task
}

func (e enterable) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	controller, err := e.Executor.Controller(task, deps)
	return struct {
		exec.Controller
		nodelink.Task
	}{controller, e.inside}, err
}
