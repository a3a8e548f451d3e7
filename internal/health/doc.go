// Package health has no code. Its subpackages tell the user what is wrong, and what to do. They draw conclusions from the
// facts of other features. A check that collects facts belongs with its feature, as network/netcheck and sites/sitecheck do.
//
//   - problem declares the kinds of problems, and healthreport finds the problems of a swarm.
//   - status computes the status of a service or a stack, and explain says why a task does not run.
//   - insight serves those results, notify sends problems to webhooks, and statemetrics exports metrics.
//   - dashboard is the web view.
package health
