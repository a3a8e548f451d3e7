// Package loopback serves the loopback ports of the tasks on a paired engine.
//
// The ports come from the labels of the engine's containers, so they work without a manager. A port stays open
// while its service replaces a task, and a connection that arrives meanwhile waits for the new one.
package loopback
