// Package version identifies the build of the running program.
package version
