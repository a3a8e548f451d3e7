// Package machine has no code. Its subpackages set up and maintain a machine and its Docker Engine, whatever runs there.
// The node's half of another feature belongs beside that feature, and the client for the engine is in folder engine.
//
//   - hostsetup decides what makes a host a node.
//   - pairing joins a swarmd and its engine into one node.
//   - engineevents follows the engine's events.
//   - enginecheck examines whether the engine still does what Docker does not document.
//   - enginestop stops the containers of tasks before the engine stops.
//   - diskspace measures the engine's disks and prunes its images, and hostmemory detects a shortage of memory.
//   - drainsilence stores for how long the problems of a drained machine are expected.
package machine
