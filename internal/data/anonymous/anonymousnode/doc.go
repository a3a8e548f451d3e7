// Package anonymousnode gives a new volume the files of an anonymous one, by renaming its directory.
//
// That takes no time and no room, keeps every attribute, and is atomic. A mount follows its directory, so a task that
// still runs goes on writing to the same files, which are now those of the new volume. Its successor therefore also gets
// what it writes as it stops, and the engine deletes only an empty volume with its container.
//
// The emptied volume keeps the name of the new one in the file skep-carried, so that a repetition changes nothing.
//
// It also finds out whether containers have written data to their anonymous volumes, and to the image
// volumes of builds and jobs. It limits the time that it spends on large volumes, because a report must not be late.
package anonymousnode
