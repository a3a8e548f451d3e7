// Package redact decides which values are confidential and hides them in free text. The dashboard
// and stack plans both use it, so they hide the same things.
//
// Confidential are secrets, registry logins, the swarm's tokens and keys, passwords in URLs, and
// values whose name or form suggests a credential. Other values stay readable, because a host name
// or a port is often what explains an error.
package redact
