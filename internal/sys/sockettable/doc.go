// Package sockettable reads the listening sockets from the kernel's tables in /proc/net, or through netlink.
//
// In /proc/net, it stops after the TCP listeners, which come first. Package procfs also reads all connections, of which
// a busy host has very many. The kernel still searches the connections of all namespaces for the first one to print,
// which takes milliseconds. Through netlink, it looks only at the listeners.
package sockettable
