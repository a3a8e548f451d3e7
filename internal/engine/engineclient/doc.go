// Package engineclient keeps a Docker client usable while its engine is upgraded or downgraded.
//
// Docker's client negotiates an API version once. An engine that is replaced while swarmd runs may
// reject that version: Docker 20.10 negotiates 1.41, and Docker 29.0 requires 1.44.
// A Client is safe for concurrent use.
package engineclient
