package compose

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/internal/data/mounts"
	"skep/internal/sys/userfile"
	"skep/model"
)

// The caller of filesIn adds the last alternative.
const (
	adviceForLarge = "build the files into the image, mount an absolute path of a node"
	adviceForData  = "add :ro if the service only reads it; otherwise mount a folder that is missing or empty here, which becomes a volume"
)

// LooksLikeFile reports whether a path that does not exist was meant to be a file.
func LooksLikeFile(path string) bool {
	return slices.Contains(strings.Fields(".cfg .cnf .conf .crt .db .env .ini .json .key .pem .sh .sql .sqlite .toml "+
		".txt .xml .yaml .yml"), filepath.Ext(path))
}

// walk visits root and what is below it, except placeholders and what skip selects. A missing root has nothing.
// visit gets a nil entry with the error for a path that cannot be read.
func walk(root string, skip func(path string) bool, visit func(path string, entry fs.DirEntry, err error) error) error {
	resolved, err := filepath.EvalSymlinks(root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return visit(root, nil, err)
	}
	return filepath.WalkDir(resolved, func(found string, entry fs.DirEntry, err error) error {
		path := root + strings.TrimPrefix(found, resolved)
		switch skipped := path != root && (mounts.IsPlaceholder(entry.Name()) || skip(path)); {
		case skipped && entry.IsDir():
			return fs.SkipDir
		case skipped:
			return nil
		case err != nil:
			return visit(path, nil, err)
		}
		return visit(path, entry, nil)
	})
}

// filesIn returns root if it is a file, or else the files below it. It fails unless all of them can be sent as configs.
func filesIn(root string, writable bool, skip func(path string) bool) ([]string, error) {
	resolved, _ := filepath.EvalSymlinks(root) // walk reports the error
	var files []string
	total := 0
	err := walk(root, skip, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fmt.Errorf("%w; make it readable, move it away", err)
		} else if entry.IsDir() {
			return nil
		}
		target, _ := filepath.EvalSymlinks(path)
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || !within(target, resolved) {
			return fmt.Errorf("%.200s is neither a file nor a link to one in the same mount; %s", path, adviceForLarge)
		}
		data, err := userfile.Read(path, model.MaxConfigSize)
		switch files, total = append(files, path), total+len(data); {
		case err != nil:
			return fmt.Errorf("%w; %s", err, adviceForLarge)
		case writable && isDatabase(path, data):
			return fmt.Errorf("%.200s is a database, so the service is meant to write it, and a file that is "+
				"sent to a swarm is read-only; %s", path, adviceForData)
		case len(files) > mounts.MaxSentFiles || total > mounts.MaxSentBytes:
			return fmt.Errorf("%.200s has more than %d files or %d MiB, which is the limit for sent files; %s",
				root, mounts.MaxSentFiles, mounts.MaxSentBytes>>20, adviceForLarge)
		}
		return nil
	})
	return files, err
}

// hasFiles reports whether root is a file, or may have one below it.
func hasFiles(root string, skip func(path string) bool) bool {
	return walk(root, skip, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return fs.ErrExist
		}
		return nil
	}) != nil
}

// isDatabase also accepts the empty file that a user creates for a database, so that the engine mounts no folder.
func isDatabase(path string, data []byte) bool {
	if bytes.HasPrefix(data, []byte("SQLite format 3\x00")) || filepath.Ext(path) == ".aof" {
		return true
	}
	if slices.Contains([]string{"PG_VERSION", "ibdata1", "WiredTiger", "acme.json"}, filepath.Base(path)) {
		return true
	}
	binaryTypes := []string{".db", ".sqlite", ".sqlite3", ".rdb", ".mdb", ".ldb", ".bolt", ".ibd", ".wt"}
	isText := len(data) > 0 && bytes.IndexByte(data, 0) < 0
	return slices.Contains(binaryTypes, filepath.Ext(path)) && !isText
}

// within reports whether path is dir or lies below it.
func within(path, dir string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}
