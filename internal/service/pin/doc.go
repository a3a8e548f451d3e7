// Package pin reads and writes the constraint node.id==ID, which keeps a task on one node. Package mounts knows why a
// service has one, and has the tests.
package pin
