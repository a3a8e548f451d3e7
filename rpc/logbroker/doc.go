// Package logbroker implements the Logs and LogBroker services. It runs on the leader and
// relays task output from nodes to subscribers.
//
// A subscription is sent only to the nodes it involves. Output is not buffered: flow
// control makes a slow subscriber block its own publishers and nothing else.
//
// Without follow, a node times out after ten seconds of silence, not counting time spent
// waiting for the subscriber. Missing output is listed in a final error that starts with
// "warning: incomplete log stream", as in SwarmKit. A subscription that follows tasks ends
// when they stop. One that follows services or nodes lasts until it is canceled.
//
// When a node reconnects, a logstream.Cursor resumes each task after its last message. On a
// leader change all streams fail, and clients resume the same way with logstream.Read.
package logbroker
