// Package unixsocket creates unix sockets without taking them from another process.
package unixsocket
