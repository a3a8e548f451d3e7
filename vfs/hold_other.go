//go:build !linux

package vfs

import "context"

// Hold does nothing here: the space of a file is given back when it is removed.
func Hold(FS, ...string) (release func(context.Context)) { return func(context.Context) {} }
