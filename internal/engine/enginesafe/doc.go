// Package enginesafe decides what may be sent to a Docker Engine.
//
// An engine reads these fields without checking that they are set, and panics otherwise. It stores a task
// before it works on it, so it panics again at each start.
//
//   - Of each network of a task, including a standalone container's attachment: the network itself, its
//     driver state, and its IPAM driver if it has IPAM options. It reads them while it prepares the task.
//   - Of its node's attachment to the ingress network: the driver state, IPAM options and IPAM driver.
//   - Of a task's spec: a valid image reference, or the payload of a generic runtime. Both Docker and Skep
//     reject a service without them, so this package does not check them again.
//
// Skep allocates a network when it creates it. Docker does so later, and keeps a network whose allocation
// failed, so such networks arrive with a takeover.
//
// The allocator gives no task or node such a network, and the orchestrator does not update a service to one.
// Older managers did: the dispatcher withholds what they wrote, and the reaper ends those tasks.
package enginesafe
