// Package keptfiles lets a replica of a project keep the files outside its volumes, as under Compose.
//
// Compose starts the same container again, but every task has a new one. So swarmd gives the new container the writable
// layer of the last, between its creation and its start:
//
//  1. The scheduler calls [Assign]. A task awaits files if an earlier one had the same service, slot, node and
//     generation (see model.SameGeneration). The dispatcher tells the engine only to prepare such a task.
//  2. Once nothing else keeps the task from starting, the [Coordinator] sends swarmd the tasks that may have the files.
//     Package keptfilesnode finds the one that does, and exchanges the layers. That can be repeated.
//  3. The Coordinator stores the outcome, and the engine starts the task. If swarmd does not answer, the task starts without
//     the files after the same wait as a task with data, and health reports that.
//
// A move copies the files from the container of one of the [Holders] to its destination. The first task there awaits
// them in the same way, and [DeliveryOf] tells the move whether it has got them.
//
// The reaper keeps the tasks that [Needed] returns, because an engine deletes a container with its task.
//
// An engine also deletes the containers of all tasks when it stops, so package keptfilesnode renames them first. The
// [Revealer] has that undone once the engine takes tasks again.
package keptfiles
