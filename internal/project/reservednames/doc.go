// Package reservednames keeps "docker compose up" from starting a second writer on the data of a service.
//
// The service's node holds the name of Compose's container with a placeholder: a container that is created from an empty
// image, and cannot start. Compose creates all containers before it starts any, and so starts none. An overlay is no such
// protection, because an engine knows it only while a task uses it, and so neither at boot nor while a project is stopped.
//
// [Of] says which name a service needs. On the leader, the [Coordinator] sends each paired node its list. Nothing is stored.
// Package reservednamesnode creates and removes the placeholders.
package reservednames
