// Package built locates the binaries built by `make interop`. A missing binary fails the test.
package built
