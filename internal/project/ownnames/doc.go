// Package ownnames lets the only replica of a project's service resolve its own names from its start.
//
// An engine registers the names of a task once it is healthy. A health check that uses one of them would never pass,
// and a MongoDB replica set would not find its member. So the container gets them in /etc/hosts.
//
// The scheduler labels a task with the entries when it assigns it, and the dispatcher adds them to the copy that it
// sends. No stored spec has them, and a task gets the same ones each time that it is sent.
//
// A task on a local network also gets links, which keep the names of its project from leading to another project there.
package ownnames
