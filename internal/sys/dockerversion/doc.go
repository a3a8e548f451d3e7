// Package dockerversion says what a version of Docker Engine does with its firewall, its routing mesh, registries and copies.
//
// A development build has no number. It counts neither as older nor as newer than any release.
package dockerversion
