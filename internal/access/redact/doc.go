// Package redact decides which values are confidential and hides them in text. The read role, the
// dashboard, the health report and stack plans all use it, so they hide the same things.
//
// Credentials are secrets, registry logins, the swarm's tokens and keys, and values whose name, form or
// place in a command suggests one. They are hidden throughout their stack. The other values of a service's
// variables are hidden in that service, except settings such as a host name or a port, which are often
// what explains an error.
package redact
