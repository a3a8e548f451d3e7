// Package rights describes the user behind a request, and that user's rights.
//
// The listener that authenticates a user puts a [Caller] into the context. [Conn] carries it to the control
// socket, and package rpc from there to the leader. Package guard applies its rights on the manager
// that runs the handler. A nil Caller stands for a node or for Skep itself, and is not restricted.
package rights
