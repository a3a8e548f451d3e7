// Package fake is an in-memory executor for tests, simulators and load generators.
// It passes the exectest suite.
//
// Each task follows a Script. By default every operation succeeds immediately and
// the task runs until it is stopped.
//
// A task costs a few hundred bytes and no goroutine. Delays are ordinary timers, so
// they work with testing/synctest. Task state lives in the Executor: reuse it to
// simulate an agent restart.
package fake
