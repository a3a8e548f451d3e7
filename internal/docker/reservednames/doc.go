// Package reservednames keeps "docker compose up" from starting a second writer on the data of a service.
//
// An engine refuses Compose's container on an overlay that is not attachable. A service without such a network has no
// such protection, so its node holds the name of Compose's container with a placeholder: a container that is created
// from an empty image, and cannot start. Compose creates all containers before it starts any, and so starts none.
//
// [Of] says which name a service needs. On the leader, the [Keeper] sends each paired node its list. There the [Holder]
// creates and removes the placeholders, and creates them again after a prune.
//
// Nothing is stored. A Holder without a recent list changes nothing, so that a placeholder can be removed by hand while
// there is no leader, or one of an earlier release.
package reservednames
