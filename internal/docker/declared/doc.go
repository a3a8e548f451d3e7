// Package declared finds the paths that an image declares with VOLUME, and whether the image has files there. It also
// notes whether the image sets a start interval for its health check.
//
// Only regular files count, except empty hidden ones such as .keep. A caller that cannot read the files reports none,
// so that the path is treated as one with data.
package declared
