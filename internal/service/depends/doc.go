// Package depends reads the depends_on of stacks, and decides in which order their services stop.
//
// A service may need its dependencies until it has exited, for example to save its work after the stop signal. So a stop,
// a rollback with data, a move, a restore, a drain and a removal all follow [Graph.StopOrder].
//
// All functions are pure.
package depends
