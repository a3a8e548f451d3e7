// Package manager assembles a manager from raft, the store, the control loops and the RPC
// servers, and owns their goroutines. All persistent state is in the store, and therefore in the
// raft log.
//
// Every manager replicates the log and serves reads. The leader also runs the leader components:
// the dispatcher, the insight server and the control loops. They start together once the leader
// has applied all entries from earlier terms and the swarm is initialized. They stop together
// when leadership is lost or one of them fails.
//
// After a component fails, the manager tries to transfer leadership. If it cannot, it restarts
// the components, because exiting would not help the swarm. The first restart is immediate; later
// ones back off from 1 s to 30 s until the components have run for a minute. Meanwhile requests
// report the failure. The manager exits only on a permanent error, such as a log without a
// cluster object.
package manager
