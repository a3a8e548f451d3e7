// Package previous holds what this release sends only because release 0.12.0 reads it. The leader and the swarmctl in
// CI are upgraded last, so both must keep working with upgraded managers. The next release deletes this package.
package previous
