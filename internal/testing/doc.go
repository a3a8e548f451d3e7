// Package testing has no code. Its subpackages are the simulators, fakes and checks that the tests of several folders share.
// Production code must not import them. Support for the tests of one folder belongs in that folder, as stack/stacktest does,
// and the tests with real Docker Engines are under test/. See docs/contributing/testing.md.
package testing
