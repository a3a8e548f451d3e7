// Package keptfilesnode keeps a Docker Engine from deleting the containers of its tasks, with their files and logs,
// when it stops.
//
// The engine's agent deletes them by name. So [HideContainers] gives them a prefix before the engine stops, and a [Revealer] takes
// it away when the leader says so. The name still ends with the task's ID, so swarmd knows the container meanwhile.
//
// It also gives the container of a new task the files of an earlier one. Package keptfiles is the
// leader's side.
//
// The files of a container are in the upper directory of its overlay. If two containers have the same image and neither
// runs, one rename exchanges their upper directories, whatever their size. Both keep a directory, which the engine
// needs, and nothing else in the engine's folders changes.
//
// Just before the exchange, the directory with the files gets an extended attribute. It travels with them, so after
// a crash at any step it shows whether a container that has never run has files.
//
// A move to another machine lists the upper directory, but reads and writes the files only through the engines' archive
// API, and only while the containers do not run. The destination keeps the archive in the staging volume of the move.
package keptfilesnode
