// Package describe words specs and the state of tasks, services and managers, so that swarmctl and the
// dashboard show the same text. Its functions are pure, and their results are not escaped.
//
// It also formats parts of messages.
package describe
