// Command csi-dir is a minimal CSI driver whose volumes are plain directories. It
// serves as an example and is used in tests.
//
// Start it on each node with its socket in swarmd's --plugin-dir. The socket's name
// is the driver's name:
//
//	csi-dir --socket /run/docker/plugins/dir.sock --data /srv/volumes &
//	swarmctl volume create data --driver dir
//	swarmctl service create db --process /usr/bin/db --cluster-volume data
//
// The process gets the volume's path in SKEP_VOLUME_DATA.
//
// The --data directory contains:
//
//	volumes/ID      the volumes
//	nodes/NODE/ID   a symlink to each volume attached to NODE
//
// Nodes reach volumes only through these symlinks. Detaching removes the symlink,
// which also cuts off the tasks of an unreachable node.
//
// By default a volume is only accessible on the machine that created it. Use --shared
// if --data is a network file system mounted on every node. Managers on several
// machines require --shared, because the leader calls its local driver to create,
// attach and delete volumes.
package main
