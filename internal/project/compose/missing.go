package compose

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/internal/data/mounts"
	"skep/internal/project/checkout"
)

// This file finds the folders that lack what a service has now, as those of a fresh clone do.

// shrunkFolder is a folder of the project that lacks some of the files that a service has from it.
type shrunkFolder struct {
	present []string
	// missing holds the entry of EmptyFolders for each path that is gone.
	missing map[string]string
}

func skipNothing(string) bool { return false }

// compareWithDeployed tells the leader whether source lacks files, and which of the folders that it would replace have
// none. A deployed folder that this machine lacks may be on another one.
func (s serviceTranslator) compareWithDeployed(m *relativeMount, source string) {
	lacksFiles := !hasFiles(source, skipNothing)
	folder := shrunkFolder{missing: map[string]string{}}
	present := namesIn(source)
	for _, p := range m.AtTargets {
		if _, err := os.Stat(p.Path); err != nil || p.Path == source {
			continue
		}
		if !hasFiles(p.Path, skipNothing) {
			s.extras.emptyFolders = append(s.extras.emptyFolders, p.Path)
		}
		for _, name := range namesIn(p.Path) {
			if !slices.Contains(present, name) {
				folder.missing[filepath.Join(source, name)] = source
			}
		}
	}
	// The service may have written any file of a writable folder.
	if lacksFiles || m.Writable() && len(folder.missing) > 0 {
		s.extras.emptyFolders = append(s.extras.emptyFolders, source)
		return
	}
	for _, name := range present {
		folder.present = append(folder.present, filepath.Join(source, name))
	}
	s.extras.shrunk = append(s.extras.shrunk, folder)
}

// namesIn returns the entries of dir that are files or have some.
func namesIn(dir string) []string {
	entries, _ := os.ReadDir(dir) // a file or an unreadable folder has none to compare
	var names []string
	for _, e := range entries {
		if !mounts.IsPlaceholder(e.Name()) && hasFiles(filepath.Join(dir, e.Name()), skipNothing) {
			names = append(names, e.Name())
		}
	}
	return names
}

// compareWithSent notes the files that the service has below target, and that m no longer has.
func (s serviceTranslator) compareWithSent(m *relativeMount, target string) {
	folder := shrunkFolder{present: m.files, missing: map[string]string{}}
	for _, c := range s.swarm.Services[s.serviceName(s.Name)].GetTask().GetContainer().GetConfigs() {
		at := c.GetFile().GetName()
		name, isBelow := strings.CutPrefix(at, target+"/")
		if path := filepath.Join(m.path, name); isBelow && !slices.Contains(m.files, path) {
			folder.missing[path] = at
		}
	}
	s.extras.shrunk = append(s.extras.shrunk, folder)
}

// listIgnoredFiles tells the leader about the missing files that git ignores. A folder that has other such files is
// no fresh clone: its owner or a build has removed them.
func (s serviceTranslator) listIgnoredFiles(ctx context.Context) {
	for _, folder := range s.extras.shrunk {
		ignored := checkout.Ignored(ctx, s.dir, sortedKeys(folder.missing)...)
		if len(ignored) == 0 || len(checkout.Ignored(ctx, s.dir, folder.present...)) > 0 {
			continue
		}
		for _, path := range ignored {
			s.extras.emptyFolders = append(s.extras.emptyFolders, folder.missing[path])
		}
	}
}
