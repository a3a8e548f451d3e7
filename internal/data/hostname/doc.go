// Package hostname gives a project's replica with data a host name that lasts.
//
// An engine names a container's host after the container, and every task has a new one. A program that keeps its data
// under its host name, as RabbitMQ does, would start empty each time.
//
// The scheduler labels a task with the name when it assigns it, and the dispatcher puts the name in the copy that it
// sends. No stored spec has it. The name is recorded by service name and slot, so it outlasts the service.
package hostname
