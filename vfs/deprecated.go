package vfs

import "context"

// Hold does nothing. A file's space is freed when the file is removed.
//
// Deprecated: Remove the call.
func Hold(FS, ...string) (release func(context.Context)) { return func(context.Context) {} }
