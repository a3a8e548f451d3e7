// Package node runs one member of a swarm. It owns the state directory, the node's
// identity and the control socket. It always runs an agent, and also runs a manager
// while the node's certificate has the manager role.
//
// Run blocks until its context is canceled, then stops the tasks (if configured), the
// agent, the manager and the servers. One process at a time owns a state directory. A
// directory with foreign content or a newer format is left untouched. The control
// socket serves skep.v1.Local on every node and the full control API on managers.
package node
