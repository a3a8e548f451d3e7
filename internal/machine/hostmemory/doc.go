// Package hostmemory finds out whether a machine is short of memory, from the files of its kernel.
//
// It asks the Docker Engine nothing, because that is slow to answer exactly then.
package hostmemory
