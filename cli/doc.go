// Package cli implements swarmctl.
//
// Commands call the control API on a node's unix socket and keep no state. Data goes to
// standard output; progress and warnings go to standard error. Tables are meant for people.
// "-o json" is stable: protojson with proto field names, an array for a list and an object
// for an inspect. An object can be given by name, ID or a unique prefix of either.
//
// A request is retried for a few seconds only if the manager reports that it had no effect,
// such as during an election. See [ExitStatus] for exit statuses.
package cli
