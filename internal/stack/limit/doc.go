// Package limit holds the size limits of a stack. The client applies them while it reads the files,
// so that it does not run out of memory, and the manager while it receives the stack.
package limit
