package imageconfig

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// A layer deletes a path of the lower ones with an entry that has this prefix, or all paths in a folder with the marker.
const whiteoutPrefix, opaqueMarker = ".wh.", ".wh..wh..opq"

// maxEntries bounds the memory that one image takes.
const maxEntries = 500_000

// Fingerprints returns a digest of the files in each of paths in which an image has any. It covers their names, contents,
// modes and owners, and not their times, so that a repeated build has the same one.
//
// open returns the layer with an index below count, as a tar archive that may be compressed with gzip. The lowest layer
// has index 0.
func Fingerprints(paths []string, count int, open func(index int) (io.ReadCloser, error)) (map[string]string, error) {
	s := scan{paths: paths, entries: map[string]entry{}, deleted: map[string]bool{}}
	for i := count - 1; i >= 0 && len(paths) > 0; i-- {
		layer, err := open(i)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(s.read(layer), layer.Close()); err != nil {
			return nil, err
		}
	}
	fingerprints, names := map[string]string{}, slices.Sorted(maps.Keys(s.entries))
	for _, p := range paths {
		sum, hasFiles := sha256.New(), false
		for _, name := range names {
			if e := s.entries[name]; strings.HasPrefix(name, p+"/") {
				fmt.Fprintf(sum, "%q %x\n", name, e.digest)
				hasFiles = hasFiles || e.isFile
			}
		}
		if hasFiles {
			fingerprints[p] = hex.EncodeToString(sum.Sum(nil))
		}
	}
	return fingerprints, nil
}

// scan reads the layers of an image from the top.
type scan struct {
	paths []string
	// entries holds what the image has in the paths, other than folders.
	entries map[string]entry
	// deleted holds the paths whose content the layers that were read hide from the lower ones.
	deleted map[string]bool
}

type entry struct {
	digest [sha256.Size]byte
	isFile bool
}

func (s *scan) read(layer io.Reader) error {
	content, err := decompress(layer)
	if err != nil {
		return err
	}
	var deletions []string
	archive := tar.NewReader(content)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		name := path.Join("/", header.Name)
		switch base := path.Base(name); {
		case base == opaqueMarker:
			deletions = append(deletions, path.Dir(name))
		case strings.HasPrefix(base, whiteoutPrefix):
			deletions = append(deletions, path.Join(path.Dir(name), strings.TrimPrefix(base, whiteoutPrefix)))
		case header.Typeflag != tar.TypeDir && s.lacks(name):
			if err := s.add(name, header, archive); err != nil {
				return err
			}
		}
		if len(s.entries)+len(s.deleted)+len(deletions) > maxEntries {
			return errors.New("the layers have or delete too many files")
		}
	}
	for _, name := range deletions {
		s.deleted[name] = true
	}
	return nil
}

// lacks reports whether a name is in one of the paths, and no higher layer has replaced or deleted it.
func (s *scan) lacks(name string) bool {
	_, isReplaced := s.entries[name]
	isWanted := slices.ContainsFunc(s.paths, func(p string) bool { return strings.HasPrefix(name, p+"/") })
	return isWanted && !isReplaced && !s.isDeleted(name)
}

func (s *scan) add(name string, header *tar.Header, content io.Reader) error {
	sum := sha256.New()
	fmt.Fprintf(sum, "%d %o %d %d %q\n", header.Typeflag, header.Mode, header.Uid, header.Gid, header.Linkname)
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	s.entries[name] = entry{digest: [sha256.Size]byte(sum.Sum(nil)), isFile: isFile(header)}
	return nil
}

func (s *scan) isDeleted(name string) bool {
	for ; name != "/"; name = path.Dir(name) {
		if s.deleted[name] {
			return true
		}
	}
	return s.deleted["/"]
}

func decompress(layer io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(layer)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" { // the next read repeats an error
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}
