// Package memnet simulates a network in memory: named hosts, TCP-like connections, unix sockets and
// seeded faults. Whole clusters run on it inside testing/synctest bubbles.
//
// All blocking is visible to synctest. The package uses no file descriptors, and its only goroutines
// are non-blocking timer callbacks.
//
// A connection is two byte streams, each with a flow control window. Faults behave as in TCP. While a
// link is cut, data and acknowledgements are held back without an error; they are retransmitted some
// time after it heals. Killing a process resets its connections. A host that loses power goes silent
// and resets stale connections once it is back. A dial across a cut link retries after 1, 2, 4…
// seconds and times out after two minutes. There is no keepalive or retransmission limit, so
// applications must detect silent peers themselves.
//
// Each connection draws jitter and loss from a generator derived from the seed, the two hosts and a
// connection counter. Runs that dial and write in the same order see the same delays. The seed does
// not control goroutine scheduling.
package memnet
