// Package election bounds raft elections in tests.
//
// Members whose timers fire within one message delay each vote for themselves, and then wait for
// another random timeout. Raft allows any number of such split votes, so no fixed limit holds. They are
// common in fake time, where members often tick at the same instant. A test therefore sets its limit
// for an election without a split vote, and measures the time with a [Clock].
package election
