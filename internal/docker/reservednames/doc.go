// Package reservednames keeps "docker compose up" from starting a second writer on the data of a service.
//
// The service's node holds the name of Compose's container with a placeholder: a container that is created from an empty
// image, and cannot start. Compose creates all containers before it starts any, and so starts none. An overlay is no such
// protection, because an engine knows it only while a task uses it, and so neither at boot nor while a project is stopped.
//
// [Of] says which name a service needs. On the leader, the [Keeper] sends each paired node its list. There the [Holder]
// creates and removes the placeholders, and creates them again after a prune. It also removes the bridges that a failed
// "docker compose up" has left.
//
// Nothing is stored. A Holder without a recent list changes nothing, so that a placeholder can be removed by hand while
// there is no leader.
package reservednames
