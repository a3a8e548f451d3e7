// Package anonymous is about the data that a service keeps in a path for which its files name no volume.
//
// An engine gives each container an anonymous volume for such a path, so the next task starts without the data. A
// project's deploy therefore mounts an image volume there; see package imagevolume. It gives that volume the files
// of the anonymous one; see package anonymousnode.
// The reports of the nodes show the anonymous volumes that remain.
package anonymous
