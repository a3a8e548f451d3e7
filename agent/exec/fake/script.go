package fake

import (
	"time"

	"skep/agent/exec"
)

// Script defines the behaviour of one task. The zero Script runs until stopped.
type Script struct {
	// Preparing, Starting and Stopping are the durations of Prepare, Start and Shutdown.
	Preparing, Starting, Stopping time.Duration
	// Run is how long the task runs before it exits; 0 means forever.
	Run time.Duration
	// ExitCode is the exit code after Run.
	ExitCode int
	// Fail is the verb that returns Err, or None. Wait fails after Run, or immediately if Run is
	// 0.
	Fail exec.Verb
	Err  error
	// Output holds the lines that the task writes to stdout when it starts.
	Output []string
}
