// Package localsites does the node's part of the site checks: it lists the sockets of tasks, and sends requests to them.
package localsites
