//go:build race

package testcluster

// raced says that the race detector is on.
const raced = true
