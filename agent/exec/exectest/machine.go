package exectest

import (
	"fmt"
	"testing"

	"skep/agent/exec"
	"skep/api"
	"skep/model/template"
)

// Machine adapts an executor to the suite.
type Machine interface {
	// Executor returns a new executor, as after an agent restart. Running tasks must keep running.
	// Earlier executors are not used again.
	Executor(t *testing.T) exec.Executor
	// Task returns a new task for this machine with the given behaviour.
	Task(t *testing.T, b Behaviour) *api.Task
}

// Behaviour describes a test task. The zero value runs until stopped and then exits immediately.
type Behaviour struct {
	// Ends makes the task exit with ExitCode right after it starts.
	Ends     bool
	ExitCode int
	// Unpreparable makes Prepare fail permanently.
	Unpreparable bool
	// Stubborn makes the task ignore a graceful stop for the duration of the test.
	Stubborn bool
	// Output holds lines to write to stdout once the behaviour is in effect.
	Output []string
	// Port publishes a host-mode port with a number chosen by the node.
	Port bool
}

// Dependencies implements exec.Dependencies with maps. The zero value is empty.
type Dependencies struct {
	On      template.Node
	Secrets map[string]*api.Secret
	Configs map[string]*api.Config
	Volumes map[string]string // mount paths by volume ID
}

var _ exec.Dependencies = Dependencies{}

// Node implements exec.Dependencies.
func (d Dependencies) Node() template.Node { return d.On }

// Secret implements exec.Dependencies.
func (d Dependencies) Secret(id string) (*api.Secret, error) {
	if secret, ok := d.Secrets[id]; ok {
		return secret, nil
	}
	return nil, fmt.Errorf("secret %s not found", id)
}

// Config implements exec.Dependencies.
func (d Dependencies) Config(id string) (*api.Config, error) {
	if config, ok := d.Configs[id]; ok {
		return config, nil
	}
	return nil, fmt.Errorf("config %s not found", id)
}

// Volume implements exec.Dependencies.
func (d Dependencies) Volume(id string) (string, error) {
	if path, ok := d.Volumes[id]; ok {
		return path, nil
	}
	return "", exec.Temporary(fmt.Errorf("volume %s is not mounted yet", id))
}
