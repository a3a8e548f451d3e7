// Package reservednamesnode keeps the placeholders that package reservednames asks a node for.
//
// The [Reserver] creates and removes them, and creates them again after a prune. It also removes the bridges that a failed
// "docker compose up" has left. Without a recent list it changes nothing, so that a placeholder can be removed by hand
// while there is no leader.
package reservednamesnode
