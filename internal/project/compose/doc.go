// Package compose reads Compose files and returns the specs that docker stack deploy would send.
//
// Each file is parsed, interpolated and validated against the Compose Specification with
// compose-go. It is then reduced to the older dialect of docker stack deploy, whose own loader
// expands the short syntaxes and merges the files. compose-go does both differently, and any
// difference in a spec would replace tasks when a user switches between the two commands. The
// result goes through Docker's API types and internal/engine/convert, like a request of the
// docker CLI.
//
// A project for docker compose takes another way to that dialect. Its files are scanned for limits
// and line numbers, loaded and merged by compose-go, and translated into one document. The
// translation keeps the project's isolation or fails. One table, in keytable.go, says of each key of the
// specification whether it is applied, has no effect, is dropped with a warning, or is refused.
//
// Reading continues after an error, without the invalid value, so that one run finds all errors.
//
// The package reads local files only and never contacts a manager. The caller supplies what the
// swarm has of a project, from which package mounts decides what each relative path becomes. Errors
// and warnings name the file and key.
//
// The size limits of a stack are in limit.go. swarmctl applies them while it reads the files,
// so that it does not run out of memory, and the manager while it receives the stack.
package compose
