//go:build !linux

package vfs

// Direct implements File. It does nothing on this platform.
func (f osFile) Direct() {}
