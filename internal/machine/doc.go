// Package machine has no code. Its subpackages are what swarmd does on its own machine: they act on its Docker Engine,
// its disks and its network. The leader's side of each job, and the messages between the two, are in the folder of
// that job's concept.
//
//   - localengine pairs with the engine, and reports on its volumes, images and containers.
//   - exchange applies the host settings of a task's container.
//   - enginestop stops the containers of tasks before the engine stops.
//   - hostnet reports the machine's addresses, and keeps its firewall.
//   - loopback serves shipped images to the engine.
//   - responder answers the requests that managers send to the node.
//   - worker does the node's part of backups and restores.
package machine
