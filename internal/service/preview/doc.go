// Package preview asks a manager for its warnings about the update of a service, such as data that the update would
// leave behind. swarmctl and the Docker API both use it, so they warn alike.
package preview
