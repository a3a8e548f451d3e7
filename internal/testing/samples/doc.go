// Package samples tests that this code opens what each release has stored.
//
// Each archive in testdata was written by the programs of one release, and must never be made again.
// docs/contributing/stored-formats.md describes their contents, and how to add that of the next release.
package samples
