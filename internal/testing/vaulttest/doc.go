// Package vaulttest has a plugin that provides secrets, for tests that run it as a process of its own. The tests say
// what it answers; it may be asked several things at once.
package vaulttest
