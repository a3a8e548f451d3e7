// Package specflags has the flags that describe a service or a job, and applies them to a [Draft] of its spec.
package specflags
