package dispatch

import "skep/store"

// Matters is the former name of AffectsAssignments.
//
// Deprecated: Use [AffectsAssignments].
func Matters(c store.Change) bool { return AffectsAssignments(c) }
