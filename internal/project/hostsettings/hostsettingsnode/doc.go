// Package hostsettingsnode is the node's side of package hostsettings. It keeps no state of its own: each request finds out
// from the engine how far an earlier one has come.
package hostsettingsnode
