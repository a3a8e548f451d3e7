// Package vaulttest implements a secret provider plugin that tests run as a separate process. The test
// supplies the handler, which may be called concurrently.
package vaulttest
