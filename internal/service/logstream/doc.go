// Package logstream keeps task logs complete across reconnects.
//
// The SwarmKit protocol has no log offsets, and one start time applies to all tasks of a
// subscription. To resume, a Cursor therefore requests more than it needs and drops the lines
// that were already delivered. The log broker does this when a node reconnects, and Read does it
// when the leader changes. Output that cannot be recovered is reported with a Notice.
package logstream
