// Package insight serves the Insight API: diagnostics that docker.swarmkit.v1 lacks.
//
//   - ClusterHealth reports the managers' fault tolerance and the swarm's problems. The leader
//     serves it, because only the leader tracks the progress of the other members.
//   - Convergence reports whether services have reached their specs.
//   - ExplainTask and ExplainService report why tasks are not running.
//   - Addresses reports subnet and address usage.
//
// All methods are read-only. They collect the facts, and internal/health draws the conclusions.
package insight
