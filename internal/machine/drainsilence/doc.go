// Package drainsilence stores for how long the problems that follow from a drain are expected.
//
// A drained node has one record with the end of its silence. A drain can also begin through Docker's API, at a
// join or under an older leader, so a control loop adds the missing records, and removes those of nodes that are
// no longer drained. A node that was drained before an upgrade gets the default length from then.
package drainsilence
