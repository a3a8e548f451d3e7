// Package exec defines the interface between the agent and task runtimes.
//
// An Executor describes its node and creates a Controller for each task. Controller
// operations are idempotent and can be cancelled. After a restart the agent repeats
// the operation in progress, so a Controller must adopt a task that already exists.
//
// Next is the task state machine: a pure function of the task, its status and the
// outcome of the previous operation, or Verb. The agent calls it in a loop:
//
//	step := exec.Next(now, task, status, outcome)
//	status = step.Status            // report it if it changed
//	switch {
//	case step.Verb != exec.None:    // after step.After: outcome = exec.Do(ctx, controller, step.Verb)
//	case step.Again:                // call Next again, with no outcome
//	default:                        // wait for the task to change
//	}
//
// When the task changes, the agent cancels the running verb, waits for its outcome
// and calls Next with the new task.
//
// Third-party executors can check their behaviour with package exectest.
package exec
