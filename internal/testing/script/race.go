//go:build race

package script

// timeoutFactor scales script timeouts to allow for the race detector's overhead.
const timeoutFactor = 5
