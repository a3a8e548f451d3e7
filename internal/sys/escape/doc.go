// Package escape makes text from nodes and other users safe to print on a terminal.
package escape
