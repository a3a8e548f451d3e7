// Package nodelinknode answers the requests that managers send to a node. See package nodelink.
//
// A request names tasks, never containers or processes, and only a network probe names addresses.
// Sessions and other requests have separate limits, so a node that is full of sessions can still be
// measured. A command whose session is lost gets SIGHUP, and SIGKILL five seconds later.
package nodelinknode
