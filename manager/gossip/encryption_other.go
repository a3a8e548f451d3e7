//go:build !linux

package gossip

// CheckEncryption returns nil: the check is only implemented on Linux.
func CheckEncryption() error { return nil }
