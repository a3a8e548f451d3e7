// Package autoupdate reads the record of a stack's automatic updates, and finds the images that a stack has rejected.
// Package nightly writes the record.
package autoupdate
