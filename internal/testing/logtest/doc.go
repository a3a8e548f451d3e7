// Package logtest captures log output in memory, so that a test can read it while it is being written.
package logtest
