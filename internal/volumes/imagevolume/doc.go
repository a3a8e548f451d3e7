// Package imagevolume names the volumes that replicas get for the paths that their image declares with VOLUME, and
// keeps them through the rollback of a service. Such a mount is known by its name alone.
package imagevolume
