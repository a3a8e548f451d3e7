package compose

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// This file compares a folder that was moved away with the one that has its path now.

const (
	// headerSize is enough of a file to recognize a database.
	headerSize = 512
	// maxCompared is how much of a file is compared, because a node has only seconds for a whole folder.
	maxCompared = 1 << 20
)

// MissingFile returns a file of the folder former that the folder current lacks, or whose changes it lacks. The result is
// relative to both, or "". If former is a file itself, that is ".".
func MissingFile(former, current string) (missing string) {
	_ = walk(former, skipNothing, func(path string, entry fs.DirEntry, err error) error {
		name, _ := filepath.Rel(former, path) // both are absolute
		counterpart := filepath.Join(current, name)
		if err != nil { // the folder of a database is often unreadable
			if hasFiles(counterpart, skipNothing) {
				return nil
			}
		} else if entry.IsDir() || isCarriedOver(path, counterpart) {
			return nil
		}
		missing = name
		return fs.SkipAll
	})
	return missing
}

// isCarriedOver reports whether the file current has what a service may have written to the file former. What cannot be
// examined counts as carried over.
func isCarriedOver(former, current string) bool {
	now, err := os.Lstat(current)
	if err != nil {
		return !os.IsNotExist(err)
	}
	before, err := os.Lstat(former)
	if err != nil || !before.Mode().IsRegular() || !now.Mode().IsRegular() || before.Size() == 0 {
		return true
	}
	sameSize := before.Size() == now.Size()
	if sameSize && before.ModTime().Equal(now.ModTime()) {
		return true
	}
	// All files of a new clone are later. Its database is only a seed, but any other file may have been edited upstream.
	if !before.ModTime().After(now.ModTime()) && !isDatabase(former, startOf(former, headerSize)) {
		return true
	}
	writtenSinceCopy := before.ModTime().Unix() > now.ModTime().Unix() // tar keeps only whole seconds
	if !sameSize || writtenSinceCopy && before.Size() > maxCompared {
		return false
	}
	return bytes.Equal(startOf(former, maxCompared), startOf(current, maxCompared))
}

// startOf returns the first bytes of a file, as far as they can be read.
func startOf(path string, limit int64) []byte {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	data, _ := io.ReadAll(io.LimitReader(file, limit))
	return data
}
