// Package upgrade tests a rolling upgrade from the previous release with real swarmd processes.
// Run it with "make test-upgrade", which builds both versions.
package upgrade
