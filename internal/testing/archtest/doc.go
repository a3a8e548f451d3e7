// Package archtest enforces the repository's structural rules: import floors, the separation of a node's half from the store
// and from swarmctl, a doc.go in every package and folder, a single gRPC server constructor, no forbidden modules,
// no package state, no errors in cmp.Or, no matching of messages, no real sleeps in tests, and no stale test names in
// docs/contributing/fault-tests.md.
//
// It parses the main module without building it, so it is fast and works on code that does not
// compile. The rules that need types check the sources of the imported packages.
//
// Each rule is a function from a Tree to violations. The rules are tested against the small trees in
// testdata. A rule that names a folder or a file also lists it in paths.go, so that a move cannot switch the rule off.
package archtest
