// Package client connects nodes and tools to managers, over the control socket or mutual
// TLS. It also selects among managers, joins a swarm and renews certificates.
//
// A joining node trusts a root only if it matches the digest in the join token, and accepts
// a certificate only if that root signed it for the node's own key. Permanent errors are
// not retried. No goroutine outlives a call.
package client
