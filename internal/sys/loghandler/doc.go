// Package loghandler has the slog handlers that keep swarmd's log readable: Throttle limits repeated
// warnings, and NameNodes adds hostnames to node IDs. Both are safe for concurrent use.
package loghandler
