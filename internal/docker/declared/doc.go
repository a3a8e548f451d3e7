// Package declared finds the paths that an image declares with VOLUME, and whether the image has files there. It also
// notes whether the image exposes a port or has a health check, and whether that has a start interval.
//
// Only regular files count, except empty hidden ones such as .keep. A caller that cannot read the files reports none,
// so that the path is treated as one with data.
package declared
