// Package releasecheck tests .ci/run, .ci/release, .ci/soak and test/hosts/run, and the lock and records that they share.
// It runs copies of them in a repository whose make targets and host steps are stubs. It also checks that every test of
// the real repository belongs to one of the commands in docs/contributing/testing.md.
package releasecheck
