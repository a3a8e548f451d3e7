// Package collection reads and writes Skep's own resource kinds as typed values.
//
// Package state defines how a value is encoded, and this package stores it. A write registers the kind's
// extension in the same transaction if it is missing, because Docker's managers reject a resource without
// one. A read skips a resource of another kind or with an unreadable payload, and returns a copy that the
// caller may modify.
package collection
