// Package autoupdate finds the images that a stack has rejected, which its automatic updates skip.
//
// Package outdated compares images with their registries, autoupdateserver decides when the leader updates a stack,
// and deployserver runs each update. Automatic updates have no node's half.
package autoupdate
