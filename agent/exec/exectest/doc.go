// Package exectest is a conformance suite for implementations of exec.Executor.
//
// Implement Machine for the executor and call Run:
//
//	func TestConformance(t *testing.T) {
//		exectest.Run(t, func(t *testing.T) exectest.Machine { return newMachine(t) })
//	}
package exectest
