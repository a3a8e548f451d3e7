// Package compose reads Compose files and returns the specs that docker stack deploy would send.
//
// It reads local files only and never contacts a manager. Errors and warnings name the file and key.
package compose
