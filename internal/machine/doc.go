// Package machine has no code. Its subpackages are what swarmd does on its own machine: they act on its Docker Engine,
// its disks and its network. The leader's side of each job, and the messages between the two, are in the folder of
// that job's concept.
//
// The engine and its place in the swarm:
//
//   - localengine is the client for the engine.
//   - enginelink keeps the engine joined and paired.
//   - engineevents follows the engine's events.
//   - enginecheck examines whether the engine still does what Docker does not document.
//   - enginestop stops the containers of tasks before the engine stops.
//   - responder answers the requests that managers send to the node.
//
// Tasks:
//
//   - taskcontainer runs commands in their containers, attaches to them, and connects to their ports.
//   - taskguard stops and locks the containers of ended tasks.
//   - exchange applies the host settings of a task's container.
//   - writablelayer gives a task's container the files of the last one.
//   - hiddencontainers keeps the engine from deleting the containers of tasks when it stops.
//   - loopbacktasks finds the tasks with loopback ports.
//   - localsites does the node's part of the site checks.
//
// The network:
//
//   - hostnet reports the machine's addresses, and keeps its firewall.
//   - ipv6relay passes IPv6 visitors on to tasks with their own addresses.
//   - wireguard keeps its tunnels to the other machines.
//   - nftables loads the tables of those three.
//   - enginerules reads the engine's iptables rules.
//   - overlays looks after the engine's overlay networks.
//
// Images:
//
//   - localdisk measures the engine's disks, and prunes its images.
//   - keepertags tags the images that the swarm names by digest.
//   - imagehistory remembers which images have run on which data.
//   - loopback serves shipped images to the engine.
//
// Data:
//
//   - enginereport takes the inventory of volumes and containers, from a listing that enginelisting keeps.
//   - composehistory remembers what Compose projects have run and mounted.
//   - volumesearch finds the anonymous volumes that have data.
//   - volumecarry gives their files to the volumes that replace them.
//   - hostfolders examines and creates folders, and remembers their mount points, which mounttable parses.
//   - mountinspect describes what the mounts of a deploy would find.
//   - mover does the node's part of moves.
//   - worker does the node's part of backups and restores.
package machine
