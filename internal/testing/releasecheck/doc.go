// Package releasecheck tests .ci/release, the program behind "make check-release". It runs a copy in a repository
// whose make targets are stubs, and checks that the real plan leaves out no test.
package releasecheck
