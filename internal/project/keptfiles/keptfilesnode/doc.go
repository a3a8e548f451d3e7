// Package keptfilesnode is the node's half of package keptfiles. It gives the container of a new task the files of an
// earlier one, and keeps the engine from deleting containers when it stops.
//
// # Passing files on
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
//
// # When the engine stops
//
// The engine's agent deletes the containers of its tasks by name, with their files and logs.
// So [HideContainers] gives them a prefix before the engine stops, and a [Revealer] takes
// it away when the leader says so. The name still ends with the task's ID, so swarmd knows the container meanwhile.
package keptfilesnode
