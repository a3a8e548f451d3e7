// Package swarmname gives the objects of a Compose project names that a swarm accepts.
//
// The loader of Compose files names services and networks with it. Code that finds the service of a
// Compose container must use it too, because a key such as "web.app" does not appear in its service's name.
//
// All functions are pure, and cannot fail.
package swarmname
