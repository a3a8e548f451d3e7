package compose

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/internal/data/mounts"
	"skep/internal/sys/userfile"
	"skep/model"
)

// entrypointTime is how long after its start a task may change the owner of a file, and with it the change time. Later,
// that time shows that the file was replaced by one with an old modification time.
const entrypointTime = time.Minute

// LastEdit returns when the settings in the source of a bind mount last changed. It returns zero for what is plainly
// data, which includes a writable folder and anything beyond the limits of sent files.
func LastEdit(root string, writable bool) time.Time {
	edits := []time.Time{{}}
	var folders []time.Time
	var files, size int64
	hasData := false
	err := walk(root, func(string) bool { return false }, func(path string, _ fs.DirEntry, _ error) error {
		target, _ := filepath.EvalSymlinks(path)
		info, _ := os.Stat(target)
		if info == nil { // a link may lead somewhere only in the container
			return nil
		}
		if !info.IsDir() {
			files, size = files+1, size+info.Size()
		}
		switch {
		case files > mounts.MaxSentFiles, len(folders) > mounts.MaxSentFiles, size > mounts.MaxSentBytes, writable && info.IsDir():
			return fs.ErrInvalid
		case info.IsDir():
			folders = append(folders, changeTime(target))
		case !info.Mode().IsRegular() || isPlainlyData(path):
			hasData = true
		case writable && info.ModTime().Before(changeTime(target)):
			edits = append(edits, info.ModTime(), changeTime(target).Add(-entrypointTime))
		default:
			edits = append(edits, changeTime(target))
		}
		return nil
	})
	if err != nil {
		return time.Time{}
	}
	if !hasData { // a folder's time shows that a file was deleted, but also that a journal came and went
		edits = append(edits, folders...)
	}
	return slices.MaxFunc(edits, time.Time.Compare)
}

func isPlainlyData(path string) bool {
	if slices.Contains([]string{".log", ".pid", ".lock"}, filepath.Ext(path)) {
		return true
	}
	data, err := userfile.Read(path, model.MaxConfigSize)
	isKeyStore := slices.Contains([]string{".der", ".jks", ".p12", ".pfx"}, filepath.Ext(path))
	isBinary := bytes.IndexByte(data, 0) >= 0 && !isKeyStore
	return err != nil || isBinary || isDatabase(path, data)
}
