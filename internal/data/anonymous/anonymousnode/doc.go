// Package anonymousnode is the node's half of package anonymous. It finds the anonymous volumes that have data, and gives
// their files to the volumes that replace them.
//
// The search also covers the image volumes of builds and jobs. It limits the time that it spends on large volumes, because
// a report must not be late.
//
// A new volume gets the files when their directory is renamed.
// That takes no time and no room, keeps every attribute, and is atomic. A mount follows its directory, so a task that
// still runs goes on writing to the same files, which are now those of the new volume. Its successor therefore also gets
// what it writes as it stops, and the engine deletes only an empty volume with its container.
//
// The emptied volume keeps the name of the new one in the file skep-carried, so that a repetition changes nothing.
// An image volume with data can be carried too, and then stays without a directory: see lasting.go.
package anonymousnode
