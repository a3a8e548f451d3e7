package shippedclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"

	"skep/internal/access/keyfile"
	"skep/internal/project/compose"
)

// readers is how many files are read at once. On a cold cache, the search mostly waits for the disk.
const readers = 8

// CheckKeyFiles fails if one of the builds, or of those that they need, could copy a key file into its image.
func CheckKeyFiles(ctx context.Context, builds []*compose.Build) error {
	return checkKeyFiles(ctx, builds, sync.OnceValue(func() bool { return hasBuildx(ctx) }))
}

func checkKeyFiles(ctx context.Context, builds []*compose.Build, usesBuildx func() bool) error {
	var problems []error
	searched := map[buildContext]bool{} // services often share a context
	for _, b := range withBases(builds) {
		contexts := contextsOf(b)
		// Without buildx, Docker may use its classic builder, which does not read a Dockerfile's own ignore file.
		if b.Dockerfile != "" && exists(b.Dockerfile+ignoreName) && !usesBuildx() {
			contexts = append(contexts, plainContext(b.Context))
		}
		for _, c := range contexts {
			if searched[c] {
				continue
			}
			searched[c] = true
			for _, f := range c.keyFiles(ctx) {
				problems = append(problems, fmt.Errorf("%.200s is %s, and the build of %s could copy it into the image; "+
					"move it out of %.200s, or add the line '%.200s' at the end of %.200s",
					f.path, f.kind, b.Service, c.root, c.nameOf(f.path), c.ignoreFile))
			}
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(problems...)
}

// withBases returns the builds, followed by those that they need.
func withBases(builds []*compose.Build) []*compose.Build {
	all := slices.Clone(builds)
	for i := 0; i < len(all); i++ {
		for _, base := range all[i].After {
			if !slices.Contains(all, base) {
				all = append(all, base)
			}
		}
	}
	return all
}

// contextFile is a regular file that the builder gets.
type contextFile struct {
	path string
	kind keyfile.Kind
}

// keyFiles returns the key files that the builder would get, in the order of the walk.
func (c buildContext) keyFiles(ctx context.Context) []contextFile {
	var files []contextFile
	c.walk(func(path string, entry fs.DirEntry) error {
		if ctx.Err() != nil {
			return fs.SkipAll
		}
		if entry.Type().IsRegular() {
			files = append(files, contextFile{path: path})
		}
		return nil
	})
	var group sync.WaitGroup
	for first := range readers {
		group.Go(func() {
			buffer := make([]byte, keyfile.MaxSize)
			for i := first; i < len(files) && ctx.Err() == nil; i += readers {
				files[i].kind = keyfile.Recognize(files[i].path, readSmall(files[i].path, buffer))
			}
		})
	}
	group.Wait()
	return slices.DeleteFunc(files, func(f contextFile) bool { return f.kind == keyfile.None })
}

// readSmall returns the content of a file in buffer. It returns nil if the file does not fit, or cannot be read.
func readSmall(path string, buffer []byte) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() > int64(len(buffer)) {
		return nil
	}
	n, _ := io.ReadFull(f, buffer[:info.Size()]) // the file may have shrunk
	return buffer[:n]
}
