// Package stacktest plans, records and applies the stack "app" in memory, for the tests of the stack packages.
package stacktest
