// Package registry looks up the digest and platforms of an image in its registry.
//
// It uses HTTPS with the system's root certificates. Like Docker, it falls back to plain HTTP for
// a registry on the loopback interface.
package registry
