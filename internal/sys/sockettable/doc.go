// Package sockettable reads the listening sockets from the kernel's tables in /proc/net.
//
// It stops after the TCP listeners, which come first. Package procfs also reads all connections, of which a busy host
// has very many.
package sockettable
