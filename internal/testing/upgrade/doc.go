// Package upgrade tests rolling upgrades from each release with real swarmd processes.
// Run it with "make test-upgrade", which builds all versions.
package upgrade
