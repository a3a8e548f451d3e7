package shippedclient

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"skep/internal/project/compose"
)

// settingsName matches the usual names of Compose files and files with variables, which need not be in use.
const settingsName = `^((docker-)?compose(\..+)?\.ya?ml|\.env(\..+)?)$`

// NewerSource returns a source of a build, or of the builds that it needs, that was modified after a time, or "".
// These are no sources: the project's settings, what its services can write to, Git's folder, and what .dockerignore
// excludes. projectFiles has the paths of the Compose files and of the files with variables.
func NewerSource(b *compose.Build, projectFiles []string, since time.Time) string {
	search := sourceSearch{since: since, isSettings: regexp.MustCompile(settingsName).MatchString}
	for _, path := range slices.Concat(b.NoSources, projectFiles) {
		search.excluded = append(search.excluded, realPath(path))
	}
	return search.inBuild(b)
}

type sourceSearch struct {
	since      time.Time
	excluded   []string
	isSettings func(name string) bool
}

func (s sourceSearch) inBuild(b *compose.Build) string {
	// The Dockerfile counts even inside a mounted folder, and even if .dockerignore lists it.
	if info, err := os.Stat(b.Dockerfile); err == nil && info.ModTime().After(s.since) {
		return b.Dockerfile
	}
	for _, c := range contextsOf(b) {
		if newer := s.inContext(c); newer != "" {
			return newer
		}
	}
	for _, base := range b.After {
		if newer := s.inBuild(base); newer != "" {
			return newer
		}
	}
	return ""
}

// inContext does not count the times of folders, because they also change when an editor saves a Compose file.
func (s sourceSearch) inContext(c buildContext) (newer string) {
	c.walk(func(path string, entry fs.DirEntry) error {
		isExcluded := entry.Name() == ".git" || s.excludes(path)
		if entry.IsDir() && isExcluded {
			return fs.SkipDir
		}
		if entry.IsDir() || isExcluded || s.isSettings(entry.Name()) {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.ModTime().After(s.since) {
			newer = path
			return fs.SkipAll
		}
		return nil
	})
	return newer
}

func (s sourceSearch) excludes(path string) bool {
	return slices.ContainsFunc(s.excluded, func(excluded string) bool {
		return path == excluded || strings.HasPrefix(path, excluded+string(filepath.Separator))
	})
}
