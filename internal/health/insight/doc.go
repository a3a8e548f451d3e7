// Package insight serves the Insight API: diagnostics that docker.swarmkit.v1 lacks.
//
//   - ClusterHealth reports the managers' fault tolerance and the swarm's problems. The leader
//     serves it, because only the leader tracks the progress of the other members.
//   - Convergence reports whether services have reached their specs.
//   - ExplainTask and ExplainService report why tasks are not running.
//   - Addresses reports subnet and address usage.
//
// All methods are read-only. They collect the facts, and packages healthreport, status and explain draw the conclusions.
//
// # The output of health checks
//
// Explanations and health reports include the last output of a failed health check.
// A Docker Engine tells the managers nothing about a check until it has killed the container. A container keeps the
// results of its check, even once it has stopped, so a manager asks the paired swarmd when a user wants to know.
//
// The output is as confidential as a log. It goes only into the responses about a service whose logs the caller may
// read, always without the service's confidential values, and never into a notification.
package insight
