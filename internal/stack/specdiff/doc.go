// Package specdiff compares specs field by field, and names the fields by their Compose keys.
//
// Equivalent encodings of a spec do not differ. The changes show confidential values until they have passed
// through [Hide]. All functions are pure.
package specdiff
