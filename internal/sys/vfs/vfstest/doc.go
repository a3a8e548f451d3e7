// Package vfstest provides a conformance suite for vfs.FS and file helpers for tests.
package vfstest
