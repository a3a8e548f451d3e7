// Package plant puts a text into each text field of a message in turn. A test of redaction that uses
// it also covers the fields that are added later.
package plant
