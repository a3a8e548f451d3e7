// Package hostsettings runs the tasks that have [state.HostSettings], such as devices, on stock engines.
//
// A task spec has no field for them. But an engine's agent finds a task's container by its name, and the leader decides
// when it starts. So swarmd recreates the container between its creation and its start:
//
//  1. The engine creates a placeholder, which cannot start: see [state.PlaceholderSysctl]. The dispatcher tells the engine
//     only to prepare the task, and [StatusToStore] keeps the task PREPARING.
//  2. Once the node has what the task needs, the [Coordinator] sends it the settings, addresses and files. Package hostsettingsnode
//     replaces the placeholder. The task is then READY, and the engine may start it.
//  3. The engine takes the new container for a standalone one, and asks to attach it. [Attachment] gives it the task's
//     address.
//
// The client of another task's network is started by swarmd, because the agent would fail it. The engine takes over
// once it is healthy. It is bound to one task of its owner, and is stopped when that ends.
//
// A local network, such as a bridge of the node, is a host setting too. The recreation creates a declared one that is
// missing, and an external one is a need. The [NetworkServer] lists and removes them.
//
// A task with only [state.Limits] has no placeholder. It waits in the same way, and in step 2 the node updates the container
// that the engine has created. It therefore keeps its virtual IP and its other properties.
//
// Every step can be repeated, and the next one follows from the stored task, so a new leader continues. The steps of
// different tasks run at the same time, and the clean-up spares a task until its step has ended.
//
// The Coordinator also records which needs each node meets. The scheduler, moves and restores place tasks by that record.
package hostsettings
