// Package problem declares each kind of problem in the health report once: its severity, its settling time and
// its remedy.
//
// The name of a kind starts the ID of its problems, which receivers of notifications store and match. A released
// name keeps its meaning.
//
// A problem flaps if it comes and goes. The health report and notifications share the rule for that, which the report
// applies to the nodes that go down, and notifications to every problem.
package problem
