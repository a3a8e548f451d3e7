// Package layers keeps the layers of shipped images as files on one manager. The layout is a stored format, which
// docs/contributing/stored-formats.md describes.
//
// A file gets its name only once it is durable and its content has that digest. Writing stops while the disk has
// less than [Reserve] free, because the raft log shares it. A layer that no image names is deleted once no client has
// asked for it for [Grace], which is longer than a commit may take.
package layers
