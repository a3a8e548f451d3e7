// Package loopbacknode finds the engine's tasks that have loopback ports, for the loopback.Server that serves those ports.
package loopbacknode
