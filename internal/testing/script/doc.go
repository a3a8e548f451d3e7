// Package script has commands for scripts that read like a session at a terminal: what is
// looked at until it is so, how a program ends, and what it printed.
package script
