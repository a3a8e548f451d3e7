// Package service has no code. Its subpackages are rules about any service and its tasks, which the control loops, the deploys
// and the clients share. The loops themselves are under manager, and what applies only to Compose projects is in folder project.
//
//   - fit decides whether a task fits a node, and pin keeps a task on one node.
//   - converge decides when the wait for a service is over, and preview asks for the warnings about an update.
//   - depends, stopdelay and directstop decide in which order, when and how tasks stop.
//   - completion records the runs of a stack's job, and taskhistory orders the tasks of a slot.
//   - describe words specs and states, and logstream keeps logs complete across reconnects.
package service
