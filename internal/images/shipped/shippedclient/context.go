package shippedclient

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"skep/internal/project/compose"
)

const ignoreName = ".dockerignore"

// buildContext is a folder that a build reads, with the file that excludes parts of it. That file need not exist.
type buildContext struct{ root, ignoreFile string }

// contextsOf returns the local contexts of a build, as BuildKit reads them: a Dockerfile's own ignore file replaces that
// of the main context, and does not apply to the additional ones.
func contextsOf(b *compose.Build) (contexts []buildContext) {
	for i, source := range b.Sources {
		if info, err := os.Stat(source); err != nil || !info.IsDir() {
			continue
		}
		c := plainContext(source)
		isMain := i == 0 && source == b.Context
		if own := b.Dockerfile + ignoreName; isMain && b.Dockerfile != "" && exists(own) {
			c.ignoreFile = own
		}
		contexts = append(contexts, c)
	}
	return contexts
}

// plainContext returns a folder with its own .dockerignore.
func plainContext(folder string) buildContext {
	return buildContext{root: realPath(folder), ignoreFile: filepath.Join(folder, ignoreName)}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// walk visits the files and folders that the builder gets. Like the builder, it follows no symbolic link. It leaves out
// what it cannot read, because a build cannot read that either. visit may return [fs.SkipDir] or [fs.SkipAll].
func (c buildContext) walk(visit func(path string, entry fs.DirEntry) error) {
	patterns := c.patterns()
	folders := map[string]patternmatcher.MatchInfo{}
	_ = filepath.WalkDir(c.root, func(path string, entry fs.DirEntry, _ error) error { // the function returns no error
		if path == c.root {
			return nil
		}
		name := c.nameOf(path)
		isIgnored, matches, _ := patterns.MatchesUsingParentResults(name, folders[filepath.Dir(name)]) // an invalid pattern fails the build
		if entry.IsDir() {
			folders[name] = matches
		}
		if !isIgnored {
			return visit(path, entry)
		}
		if entry.IsDir() && !mayIncludeBelow(patterns, name) {
			return fs.SkipDir
		}
		return nil
	})
}

// nameOf returns a path below the root as the ignore file names it.
func (c buildContext) nameOf(path string) string {
	return strings.TrimPrefix(path[len(c.root):], "/")
}

// patterns returns those of the ignore file. A missing or invalid file excludes nothing.
func (c buildContext) patterns() *patternmatcher.PatternMatcher {
	text, _ := os.ReadFile(c.ignoreFile)
	lines, _ := ignorefile.ReadAll(bytes.NewReader(text))
	matcher, err := patternmatcher.New(lines)
	if err != nil {
		return &patternmatcher.PatternMatcher{}
	}
	return matcher
}

// mayIncludeBelow reports whether a pattern with "!" may bring back a file below an ignored folder.
func mayIncludeBelow(patterns *patternmatcher.PatternMatcher, folder string) bool {
	for _, p := range patterns.Patterns() {
		if !p.Exclusion() {
			continue
		}
		text := p.String()
		if strings.HasPrefix(text, folder+"/") {
			return true
		}
		if wildcard := strings.IndexAny(text, `*?[\`); wildcard >= 0 && strings.HasPrefix(folder, text[:wildcard]) {
			return true
		}
	}
	return false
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
