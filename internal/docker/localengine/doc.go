// Package localengine is swarmd's side of a pair. Engine is a client for the Docker
// Engine on the same machine. Link keeps that engine joined to the swarm and paired with
// this swarmd, and reports its problems to the leader. Overlays keeps idle connections open, and
// starts the standalone containers that the engine could not attach. Repair gives the other containers
// their names and networks back after the engine has left its swarm.
//
// A problem with the engine never stops a Link, because a manager must stay available
// to its raft group. An engine that belongs to another swarm is never modified.
package localengine
