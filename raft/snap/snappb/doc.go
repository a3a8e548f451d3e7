// Package snappb defines the metadata record of a raft snapshot file.
package snappb
