// Package allocator assigns subnets, VXLAN IDs, addresses and published ports. It moves a task from
// NEW to PENDING once the task has everything it needs.
//
// # Allocations
//
// A network gets its subnets, gateways and VXLAN IDs at creation ([NewNetwork]), so an overlapping
// subnet or an exhausted pool fails the request. A subnet from the pools avoids the routes that the nodes have
// reported, as far as the pools allow.
//
// A service gets a virtual IP on each of its networks, unless it uses DNS round robin, and a port from
// 30000 up for each ingress port without a number. Both are stable while the spec requests them, except
// that the virtual IP on the ingress network changes with the list of ingress ports (ingress.go).
//
// A task gets its name, its service's annotations and endpoint, a log driver, and an address on each of
// its networks. The ingress network comes first. Host ports are copied unchanged; the agent picks a
// number for port 0. The endpoint also lists the earlier targets of its ingress ports (package ingress).
// A task that is stopped before it is allocated still gets the name and annotations.
//
// A node gets a load balancer address on each network of its tasks, and on the ingress network if its
// engine supports overlay networks.
//
// A network that Docker left unallocated is given to no task or node (package enginesafe).
//
// A failed allocation is reported in the status of the waiting tasks and retried when the resource is
// released.
//
// # State
//
// The stored objects are the only record of allocations, so nothing can leak and all leaders agree. A
// task's addresses are free once it is terminal. The search for a free address starts at a hash of the
// owner's ID, which avoids reusing an address that peers still have cached.
//
// The allocator reads services, tasks, nodes, networks and the cluster. It writes a task's annotations,
// service_annotations, networks, endpoint, log_driver and status, a service's endpoint, and a node's
// attachments.
package allocator
