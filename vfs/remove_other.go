//go:build !linux

package vfs

import "os"

func remove(name string) error { return os.Remove(name) }
