// Package problem declares each kind of problem in the health report once: its severity, its settling time and
// its remedy.
//
// The name of a kind starts the ID of its problems, which receivers of notifications store and match. A released
// name keeps its meaning.
package problem
