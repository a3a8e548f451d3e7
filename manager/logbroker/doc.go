// Package logbroker implements the Logs and LogBroker services. It runs on the leader and
// relays task output from nodes to subscribers.
//
// A node gets a subscription of its own, called a feed, for each task. A Docker Engine sends all
// tasks of one subscription on one stream, and all but one of them stall for ever once that stream
// has been full. The tasks of a replica are read oldest first. Little output is buffered: flow
// control makes a slow subscriber block its own publishers and nothing else.
//
// Without follow, a node times out after ten seconds of silence, not counting time spent
// waiting for the subscriber. Missing output is listed in a final error that starts with
// "warning: incomplete log stream", as in SwarmKit. A subscription that follows tasks ends
// when they stop. One that follows services or nodes lasts until it is canceled.
//
// An engine never ends a feed that follows. When the task has ended, the broker replaces that feed
// with one that does not follow, and which therefore ends after the last line. If a node has no
// room for another feed that follows, the task is read that way every few seconds.
//
// A logstream.Cursor resumes each task after its last message, also when a node reconnects. On a
// leader change all streams fail, and clients resume the same way with logstream.Read.
package logbroker
