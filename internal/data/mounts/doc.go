// Package mounts decides what the relative paths of a Compose project become, and why a service is pinned to a node.
//
// A [Record] says what the swarm has for each path. [Record.Locate] looks the paths up by their whole names, and
// [Decide] chooses from one table, which internal/project/RULES.md prints. Both are pure. swarmctl runs them, because
// only it can examine the files.
//
// The leader stores what a spec does not say: the name of each folder and volume, and the reason for a pin. It does so
// in the transaction that writes or removes the service. The specs and claims say which of them are in use and on which
// node, so a rollback cannot make a name wrong. adapter.go derives what an older release has not recorded, and is
// the only code that compares the endings of paths.
//
// Moves and restores change pins with [Repin], and a rollback follows them with [FollowData].
//
// The tests of whole deploys are in cli, and those of moves and restores in datasim.
package mounts
