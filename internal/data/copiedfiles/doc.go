// Package copiedfiles finds the configs and secrets of a project that differ from the files they were copied from.
//
// A deploy's record names those files. swarmctl compares them in the project's folder. If an admin has deployed on a
// node, the leader also sends [Checks] with each request for that node's volumes, and stores since when each copy
// differs. No other role can make a node read a file, and no content leaves the node.
//
// A task on the node that has a mounted file gets the file itself, and no copy: see [MountLive].
package copiedfiles
