//go:build race

package script

// slower is by how much the race detector slows programs down, at most. What a script gives them is for those that users run.
const slower = 5
