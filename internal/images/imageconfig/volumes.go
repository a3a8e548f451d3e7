package imageconfig

import (
	"archive/tar"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
)

// An image is the user's input, and each of its paths can become a mount.
const maxPaths, maxPathBytes = 64, 1000

// MountTargets returns the sorted paths that can be the target of a mount.
func MountTargets(declared []string) []string {
	var paths []string
	for _, p := range declared {
		p = path.Clean(p)
		isTemplate := strings.Contains(p, "{{") // an engine would expand it
		if path.IsAbs(p) && p != "/" && len(p) <= maxPathBytes && !isTemplate {
			paths = append(paths, p)
		}
	}
	slices.Sort(paths)
	paths = slices.Compact(paths)
	return paths[:min(len(paths), maxPaths)]
}

// Config holds the fields that this package reads from the configuration of an image.
type Config struct {
	Volumes      map[string]struct{}
	ExposedPorts map[string]struct{}
	Healthcheck  struct {
		Test          []string
		StartInterval time.Duration
	}
}

func (c Config) servesNothing() bool {
	hasCheck := len(c.Healthcheck.Test) > 0 && c.Healthcheck.Test[0] != "NONE"
	return len(c.ExposedPorts) == 0 && !hasCheck
}

// Volumes describes an image by its configuration.
func Volumes(config Config) *skep.ImageVolumes {
	return &skep.ImageVolumes{
		Paths:              MountTargets(slices.Collect(maps.Keys(config.Volumes))),
		LacksStartInterval: config.Healthcheck.StartInterval == 0,
		ServesNothing:      config.servesNothing(),
	}
}

// HasFiles reports whether a tar archive has a file. It reads no further than the first.
func HasFiles(archive io.Reader) (bool, error) {
	r := tar.NewReader(archive)
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if isFile(header) {
			return true, nil
		}
	}
}

func isFile(header *tar.Header) bool {
	isPlaceholder := header.Size == 0 && strings.HasPrefix(path.Base(header.Name), ".")
	return (header.Typeflag == tar.TypeReg || header.Typeflag == tar.TypeLink) && !isPlaceholder
}
