// Package looptest tests control loops against an in-memory cluster that is set up by a small script
// language ([Cluster.Draw]), stepped manually, and printed as text.
//
// A Cluster has a fake clock, sequential task IDs (t1, t2, …) and a store that detects mutation. Every
// write by a loop is checked against [WriteRules].
package looptest
