// Package script provides testscript commands to poll for output, check exit codes, capture output and
// send signals, and a deadline for each script.
package script
