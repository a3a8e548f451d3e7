// Package diskspace is the managers' side of measuring and pruning the disks of paired engines.
//
// A manager knows which images the swarm needs, and a node knows which images its tasks have used.
// The manager sends its list with each prune, and the node decides; see diskspacenode.Disk. Nothing is
// replicated but the setting.
//
// The leader also tells the nodes which of those images are named by digest. A node gives them keeper tags, so that a
// task can restart without a registry.
package diskspace
