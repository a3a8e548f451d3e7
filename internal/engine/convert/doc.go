// Package convert translates between Docker Engine API types and docker.swarmkit.v1 messages.
//
// Functions named after a kind, such as Service, return the Docker form of a message and never
// fail. Functions named Parse… go the other way. They return a model.Invalid error for input that
// a message cannot represent, and leave all other validation to the manager.
//
// All functions are pure. They do not modify their arguments, but results share maps and slices
// with them. Results never contain secret data, registry credentials or private keys.
package convert
