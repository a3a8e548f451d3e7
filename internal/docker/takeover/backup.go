package takeover

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// backupAttempts is how often a backup is tried while dockerd adds or removes files.
const backupAttempts = 3

// Backup writes the engine's swarm directory to a gzipped tar file. Docker deletes its
// raft log when the engine is demoted.
func (e *Engine) Backup(file string) (err error) {
	for range backupAttempts {
		if err = backup(os.DirFS(e.info.DockerRootDir), file); err == nil {
			return nil
		}
	}
	return fmt.Errorf("back up %s: %w", filepath.Join(e.info.DockerRootDir, "swarm"), err)
}

func backup(root fs.FS, file string) error {
	names, err := swarmFiles(root)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	zipped := gzip.NewWriter(out)
	archive := tar.NewWriter(zipped)
	for _, name := range names {
		if err := addFile(archive, root, name); err != nil {
			return err
		}
	}
	after, err := swarmFiles(root)
	if err := errors.Join(err, archive.Close(), zipped.Close(), out.Sync()); err != nil {
		return err
	}
	if !slices.Equal(names, after) {
		return errors.New("dockerd compacted its log during the backup: try again")
	}
	return os.Rename(out.Name(), file)
}

// swarmFiles lists the files to back up. It omits unused log segments and the task
// database, a cache that cannot be copied consistently while dockerd runs.
func swarmFiles(root fs.FS) (names []string, err error) {
	err = fs.WalkDir(root, "swarm", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !strings.HasSuffix(name, ".tmp") && !strings.HasPrefix(name, "swarm/worker/") {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

func addFile(archive *tar.Writer, root fs.FS, name string) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: name, Size: info.Size(), Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}); err != nil {
		return err
	}
	_, err = io.CopyN(archive, f, info.Size())
	return err
}
