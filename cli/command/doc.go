// Package command is what all commands of swarmctl share: the [App] of one run, the connection to a manager, the checks of
// arguments, the search for an object by its name, waits, and exit statuses.
//
// A [Connection] reaches a manager through its unix socket, ssh or the user port. A request is retried for a few seconds only
// if the manager reports that it had no effect, such as during an election. An object can be given by name, ID or a unique
// prefix of either.
package command
