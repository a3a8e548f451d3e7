// Package movenode does the node's part of a move. It inspects, sends, receives and installs volumes and folders, and
// removes what a move has left. Package move is the leader's side.
package movenode
