// Package remote connects swarmctl to a swarmd on another machine.
//
// An ssh:// server is reached through one process of the system's ssh client, which runs
// "swarmctl dial-stdio" there. A tcp:// server is a manager's user port, reached with mutual TLS.
// Dial returns only once the server has accepted the connection, and sends no request itself.
// Shared lets several ssh processes use one connection.
package remote
