// Package upgrade tests upgrades from earlier releases with real swarmd processes.
// Run it with "make test-upgrade", which builds all versions.
package upgrade
