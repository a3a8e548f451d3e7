// Package scheduler assigns pending tasks to nodes.
//
// # Policy
//
// A node is feasible for a task if it is ready and active, has the required runtime, platform and
// plugins (network, volume and log drivers), meets the constraints, and can use the task's cluster
// volumes. It must also have the reserved resources and host ports free, and be below the service's
// maximum replicas per node.
//
// Feasible nodes are ranked by these keys, in order:
//
//  1. fewest failures of the service, if there were at least 5 in the last 5 minutes. A node whose engine
//     is about to stop comes last;
//  2. for each spread preference, the label value with the fewest active tasks of the service;
//  3. fewest active tasks of the service;
//  4. fewest active tasks in total;
//  5. most free CPU, then most free memory;
//  6. lowest ID, which makes scheduling deterministic.
//
// The service label skep.strategy=binpack replaces keys 3 to 5 with the largest reserved fraction of
// CPU or memory, then the most active tasks. Such a service lands on a single node unless it has
// reservations or a per-node limit.
//
// An update keeps the spread. The old task of a handover does not count for keys 2 and 3. The staged
// task of a stop-first update is placed as if its predecessor had stopped, and may share its room
// (staged.go). Any other replacement with reservations or host ports waits until its predecessor exits.
//
// A task with local data returns to the node that has it, ahead of all these keys. If that node cannot
// run it, the task waits or is ranked like any other, as its policy says. steer.go has the rules, and
// package claims those of the claims. Before such a task starts, the paired nodes that matter report their
// volumes again (reports.go), and the earlier containers on its data must have stopped (writers.go).
// The services of a project that volumes link go to one node, which is chosen for all of them (linked.go).
// A single service of a project stays on its machine, or goes to that of its project, as package placement decides (project.go).
// Next, the only replica of any other service with a fixed host port stays on its node, if that can run it (hostport.go).
//
// A preassigned task is checked only against its own node. A task that fits nowhere stays PENDING, and
// its status gives the number of nodes rejected by each filter. It is retried only when a candidate
// node joins, changes or frees resources.
//
// [Rebalance] plans moves by the same rules, on request. It writes nothing.
//
// # Data structures
//
// The tasks of one service version form a group, and groups with equal requirements form a class. The
// cost of an event depends on the classes it affects, not on the number of waiting tasks. A pool is the
// set of nodes that meet a class's load-independent requirements. A ranking orders the nodes of a pool
// so that a decision takes O(log n) per spread level. Pools and rankings are bounded caches.
//
// # State
//
// The scheduler reads nodes, tasks, volumes, services and running deploys. It writes a task's node_id,
// assigned_generic_resources, volumes and status. The same transaction adds the node to the
// publish_status of those volumes, and writes the claims to local volumes. The scheduler also records
// the machines of projects. Recent failures are kept in
// memory; a new leader recovers the ones still in the task history.
package scheduler
