package compose

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/docker/cli/cli/compose/types"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// maxCopies limits the record of a deploy, which must fit in a raft entry.
const maxCopies = 500

// addCopy records the file of a project's config or secret, if it has one.
func (b *builder) addCopy(c *skep.FileCopy, o types.FileObjectConfig) {
	path := b.path(cmp.Or(b.emptyFiles[c.Name], o.File))
	info, err := os.Stat(path)
	isFile := err == nil && info.Mode().IsRegular()
	if !isFile || !b.options.Compose || len(b.stack.Copied.GetCopies()) == maxCopies {
		return
	}
	if b.stack.Copied == nil {
		b.stack.Copied = &skep.ProjectFiles{
			Folder: b.dir, ComposeFiles: b.fromFolder(b.options.Files...), EnvFiles: b.fromFolder(b.options.EnvFiles...),
			Profiles: b.options.Profiles, IgnoreUnsupported: b.options.IgnoreUnsupported,
		}
	}
	c.Path = b.fromFolder(path)[0]
	if c.Secret {
		c.ModifiedAt = timestamppb.New(info.ModTime())
	}
	b.stack.Copied.Copies = append(b.stack.Copied.Copies, c)
}

// fromFolder makes the paths in the project's folder relative to it, and the others absolute.
func (b *builder) fromFolder(paths ...string) (names []string) {
	for _, path := range paths {
		name, _ := filepath.Abs(path) // locating the project has needed the working directory too
		if path == "-" {              // standard input
			name = path
		} else if within(name, b.dir) {
			name, _ = filepath.Rel(b.dir, name)
		}
		names = append(names, name)
	}
	return names
}

// ProjectFolder returns the absolute path of the folder of the project that [ProjectName] names, or "".
func ProjectFolder(o Options) string {
	r := newReader(o)
	if _, err := r.locateProject(); err != nil {
		return ""
	}
	return r.dir
}
