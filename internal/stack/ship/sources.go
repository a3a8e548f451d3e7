package ship

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"skep/internal/stack/compose"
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
	for _, source := range b.Sources {
		ignoreFiles := []string{filepath.Join(source, ".dockerignore")}
		if source == b.Context && b.Dockerfile != "" {
			ignoreFiles = slices.Insert(ignoreFiles, 0, b.Dockerfile+".dockerignore")
		}
		if newer := s.inFolder(realPath(source), readIgnoreFile(ignoreFiles)); newer != "" {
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

// inFolder leaves out what it cannot read, because a build cannot read that either. The times of folders do not count,
// because they also change when an editor saves a Compose file.
func (s sourceSearch) inFolder(root string, ignored *patternmatcher.PatternMatcher) (newer string) {
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, _ error) error { // the function returns no error
		if entry == nil {
			return nil
		}
		name := strings.TrimPrefix(path, root+string(filepath.Separator))
		isIgnored, _ := ignored.MatchesOrParentMatches(name)
		isIgnored = isIgnored && path != root
		isExcluded := entry.Name() == ".git" || s.excludes(path)
		if entry.IsDir() {
			if isExcluded || isIgnored && !ignored.Exclusions() { // a pattern with "!" may bring back a file below it
				return fs.SkipDir
			}
			return nil
		}
		if isExcluded || isIgnored || s.isSettings(entry.Name()) {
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

// readIgnoreFile returns the patterns of the first of these files that exists. An invalid file excludes nothing.
func readIgnoreFile(paths []string) *patternmatcher.PatternMatcher {
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		patterns, _ := ignorefile.ReadAll(strings.NewReader(string(text)))
		if matcher, err := patternmatcher.New(patterns); err == nil {
			return matcher
		}
		break
	}
	return &patternmatcher.PatternMatcher{}
}

// realPath returns the absolute path of a file without symbolic links, as far as it can be resolved.
func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}
