package filecopyclient

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/moby/go-archive"
)

// destination is the local path of a download, after following its links.
type destination struct {
	archive.CopyInfo
}

// absolute makes a local path absolute, and keeps a trailing "/" or "/.".
func absolute(local string) (string, error) {
	abs, err := filepath.Abs(local)
	return archive.PreserveTrailingDotOrSeparator(abs, local), err
}

func findDestination(local string) (destination, error) {
	abs, err := absolute(local)
	if err != nil {
		return destination{}, err
	}
	if file, err := os.Stat(abs); err == nil && !file.IsDir() && !file.Mode().IsRegular() {
		return destination{}, fmt.Errorf("%s is neither a folder nor a regular file: give - to write a tar archive to standard output", local)
	}
	info, err := archive.CopyInfoDestinationPath(abs)
	return destination{info}, err
}

// unpack stores the archive of the container's path source. Its first entry is that file or folder, and contains the others.
//
// archive.CopyTo would unpack into the parent of a new destination, all of which a link in the archive can reach.
func (d destination) unpack(content io.Reader, source string) error {
	entries := tar.NewReader(content)
	top, err := entries.Next()
	if errors.Is(err, io.EOF) {
		return errors.New("the node has sent an empty archive: the path may be a socket, which cannot be copied")
	}
	if err != nil {
		return err
	}
	isDir := top.Typeflag == tar.TypeDir
	name := path.Base(path.Join("/", source))
	onlyContents := name == "/" || path.Base(source) == "."
	target := filepath.Clean(d.Path)
	switch {
	case d.IsDir && onlyContents:
		return unpackContents(entries, top, target)
	case d.IsDir:
		target = filepath.Join(target, name)
	case !isDir && strings.HasSuffix(d.Path, "/"):
		return fmt.Errorf("the folder %s does not exist", target)
	}
	if isDir {
		return unpackFolder(entries, top, target)
	}
	return unpackFile(entries, top, target)
}

// unpackFile stores an archive that must have only the entry top.
func unpackFile(entries *tar.Reader, top *tar.Header, target string) error {
	if top.Typeflag == tar.TypeLink {
		return errOutside(top.Linkname)
	}
	if top.Typeflag == tar.TypeSymlink {
		top.PAXRecords, top.Xattrs = nil, nil //nolint:staticcheck // the reader fills both, and they would be set on the link's target
	}
	top.Name = filepath.Base(target)
	err := unpackInto(filepath.Dir(target), func(w *tar.Writer) error { return writeEntry(w, top, entries) })
	if err != nil {
		return err
	}
	extra, err := entries.Next()
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	return errOutside(extra.Name)
}

// unpackFolder stores the folder top as target, or merges it into an existing folder.
func unpackFolder(entries *tar.Reader, top *tar.Header, target string) error {
	mode := top.FileInfo().Mode()
	existing, err := os.Lstat(target)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = os.Mkdir(target, mode.Perm()|0o700)
	case err == nil && !existing.IsDir():
		err = fmt.Errorf("a folder cannot replace the file %s", target)
	}
	if err != nil {
		return err
	}
	if err := unpackContents(entries, top, target); err != nil {
		return err
	}
	if err := os.Chmod(target, mode); err != nil {
		return err
	}
	return os.Chtimes(target, top.ModTime, top.ModTime)
}

// unpackContents stores the entries that follow top in the folder dir.
func unpackContents(entries *tar.Reader, top *tar.Header, dir string) error {
	return unpackInto(dir, func(w *tar.Writer) error {
		for {
			entry, err := entries.Next()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			if entry.Name, err = below(top.Name, entry.Name); err != nil {
				return err
			}
			if entry.Typeflag == tar.TypeLink {
				if entry.Linkname, err = below(top.Name, entry.Linkname); err != nil {
					return err
				}
			}
			if err := writeEntry(w, entry, entries); err != nil {
				return err
			}
		}
	})
}

// below returns the name of an entry relative to the folder top.
func below(top, name string) (string, error) {
	prefix := strings.TrimSuffix(path.Join("/", top), "/") + "/"
	relative, isBelow := strings.CutPrefix(path.Join("/", name), prefix)
	if !isBelow || relative == "" || slices.Contains(strings.Split(name, "/"), "..") {
		return "", errOutside(name)
	}
	return relative, nil
}

func errOutside(name string) error {
	return fmt.Errorf("the archive from the container names %.200q, which is outside the copied path", name)
}

func writeEntry(w *tar.Writer, entry *tar.Header, content io.Reader) error {
	entry.Format = tar.FormatPAX // the new name may not fit the entry's format
	if err := w.WriteHeader(entry); err != nil {
		return err
	}
	_, err := io.Copy(w, content)
	return err
}

// unpackInto stores the entries that write produces. They belong to the user, and no link leads a write out of dir.
func unpackInto(dir string, write func(*tar.Writer) error) error {
	var writer sync.WaitGroup
	content, written := io.Pipe()
	var writeErr error
	writer.Go(func() {
		w := tar.NewWriter(written)
		if writeErr = write(w); writeErr == nil {
			writeErr = w.Close()
		}
		written.CloseWithError(writeErr)
	})
	err := archive.UntarUncompressed(content, dir, &archive.TarOptions{NoLchown: true, NoOverwriteDirNonDir: true})
	content.Close()
	writer.Wait()
	if err != nil {
		return err
	}
	return writeErr
}
