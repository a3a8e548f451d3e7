// Package volumecarry gives a new volume the files of an anonymous one, by renaming its directory.
//
// That takes no time and no room, keeps every attribute, and is atomic. A mount follows its directory, so a task that
// still runs goes on writing to the same files, which are now those of the new volume. Its successor therefore also gets
// what it writes as it stops, and the engine deletes only an empty volume with its container.
//
// The emptied volume keeps the name of the new one in the file skep-carried, so that a repetition changes nothing.
package volumecarry
