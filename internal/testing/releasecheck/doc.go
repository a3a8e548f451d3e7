// Package releasecheck tests .ci/release and .ci/soak, the programs behind "make check-release" and "make soak". It runs
// copies of them in a repository whose make targets are stubs. It also checks that every test of the real repository
// belongs to one of the commands in docs/contributing/testing.md.
package releasecheck
