// Package registry looks up the digest and platforms of an image in its registry, lists tags, compares indexes, and checks logins.
//
// It uses HTTPS with the system's root certificates. Like Docker, it skips verification and falls back
// to plain HTTP only for a registry on the loopback interface or one that the engine lists as insecure.
// If a request fails, the engine repeats it with the proxy and the certificates that only dockerd knows.
package registry
