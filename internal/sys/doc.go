// Package sys has no code. Its subpackages are helpers for the operating system, time, text and versions. They know nothing
// of the swarm's objects: a helper that does belongs with its feature, or in folder service.
package sys
