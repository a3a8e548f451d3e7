// Package cfssltest provides an external CA for tests that speaks the CFSSL protocol over mutual TLS.
// It signs node certificates with the requested subject and hosts, and CA certificates under the
// profile "CA". Invalid requests get a CFSSL error with HTTP status 400. The server stores nothing and
// is safe for concurrent use.
package cfssltest
