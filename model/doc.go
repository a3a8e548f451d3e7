// Package model implements the logic on api objects: spec validation, task states, constraints,
// resources, error kinds and IDs.
//
// Its functions are deterministic. They do no I/O, take time and randomness as arguments, and
// never modify the objects passed to them.
package model
