package declared

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
)

// A layer deletes a path of the lower ones with an entry that has this prefix, or all paths in a folder with the marker.
const whiteoutPrefix, opaqueMarker = ".wh.", ".wh..wh..opq"

// maxDeletions bounds the memory that one image takes.
const maxDeletions = 100_000

// InLayers returns those of paths in which an image has files. open returns the layer with an index below count, as a
// tar archive that may be compressed with gzip. The lowest layer has index 0.
func InLayers(paths []string, count int, open func(index int) (io.ReadCloser, error)) ([]string, error) {
	s := scan{paths: paths, found: map[string]bool{}, deleted: map[string]bool{}}
	for i := count - 1; i >= 0 && len(s.found) < len(paths); i-- {
		layer, err := open(i)
		if err == nil {
			err = errors.Join(s.read(layer), layer.Close())
		}
		if err != nil {
			return s.withFiles(), err
		}
	}
	return s.withFiles(), nil
}

// scan reads the layers of an image from the top.
type scan struct {
	paths []string
	found map[string]bool
	// deleted holds the paths whose content the layers that were read hide from the lower ones.
	deleted map[string]bool
}

func (s *scan) withFiles() []string {
	return slices.DeleteFunc(slices.Clone(s.paths), func(p string) bool { return !s.found[p] })
}

func (s *scan) read(layer io.Reader) error {
	content, err := decompress(layer)
	if err != nil {
		return err
	}
	var deletions []string
	archive := tar.NewReader(content)
	for len(s.found) < len(s.paths) {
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
		case isFile(header):
			s.addFile(name)
		}
		if len(s.deleted)+len(deletions) > maxDeletions {
			return errors.New("the layers delete too many files")
		}
	}
	for _, name := range deletions {
		s.deleted[name] = true
	}
	return nil
}

func (s *scan) addFile(name string) {
	for _, p := range s.paths {
		if strings.HasPrefix(name, p+"/") && !s.isDeleted(name) {
			s.found[p] = true
		}
	}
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
