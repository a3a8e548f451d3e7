// Package describe words specs, the state of tasks, services and managers, and common parts of messages, so that swarmctl
// and the dashboard show the same text. Its functions are pure, and their results are not escaped.
package describe
