// Package imageconfig finds the paths that an image declares with VOLUME, and which files the image has in a path. It also
// notes whether the image exposes a port or has a health check, and whether that has a start interval.
//
// Only regular files count, except empty hidden ones such as .keep.
package imageconfig
