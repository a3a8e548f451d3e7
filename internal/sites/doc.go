// Package sites has no code. Its subpackages decide whether a task or a site works, and what the proxy is told about it.
// Deploys and routes depend on these decisions. The health report only shows them.
//
//   - site derives the ports and the sites of a service from the store.
//   - verdict judges the answers.
//   - sitecheck is the leader's side of the checks, and siteprobe is a node's.
//   - readiness decides when a new task is ready.
//   - routing decides which tasks get a site's requests.
package sites
