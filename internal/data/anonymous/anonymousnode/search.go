package anonymousnode

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/imagevolume"
	"skep/internal/engine/localengine"
)

const (
	// A volume with more than smallVolume entries is searched once in largeInterval, and any other for each report.
	smallVolume, largeInterval = 1000, 10 * time.Minute
	// searchTimeout applies to all volumes of a report, which must not be late.
	searchTimeout = time.Second
)

// Searcher finds the anonymous volumes in which containers keep data. The zero value is ready for use.
type Searcher struct {
	mu       sync.Mutex
	searched map[string]SearchResult // by the volume's name
}

// SearchResult is what is known about one volume.
type SearchResult struct {
	// HasData is set once a substantial amount was written.
	HasData bool
	// Written is set once anything was written, or if a search could not rule that out.
	Written bool
	// next is when it may be searched again.
	next time.Time
	// dir is the directory that was searched for a task.
	dir fs.FileInfo
}

// Describe completes the anonymous mounts of tasks, and those of the image volumes of builds and global services.
// mountpoints has the directories of the volumes by name.
func (a *Searcher) Describe(tasks []*skep.TaskContainer, running []container.Summary, mountpoints map[string]string) {
	created := map[string]time.Time{}
	for _, c := range running {
		created[localengine.NameOf(c)] = time.Unix(c.Created, 0)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	before, now := a.searched, time.Now()
	a.searched = map[string]SearchResult{}
	for _, task := range tasks {
		for _, m := range task.Mounts {
			if !m.Anonymous && !imagevolume.IsBuilt(m.Source) && !imagevolume.IsPerNode(m.Source) {
				continue
			}
			dir := mountpoints[m.Source]
			files, errFiles := os.Stat(dir)
			volume, errVolume := os.Stat(filepath.Dir(dir))
			if errFiles != nil || errVolume != nil { // swarmd may see other files than the engine
				continue
			}
			if imagevolume.IsBuilt(m.Source) { // see Provisional
				m.Directory = dir
				continue
			}
			since := created[task.Name]
			if !m.Anonymous { // it outlasts its containers
				since = volume.ModTime()
			}
			s := before[m.Source]
			if !os.SameFile(s.dir, files) { // a deploy has carried the files over
				s = SearchResult{}
			}
			if !s.HasData && !now.Before(s.next) {
				wasWritten := s.Written // a report must not change with every temporary file
				s = searchVolume(dir, since, now.Add(searchTimeout))
				s.Written, s.dir = s.Written || wasWritten, files
			}
			a.searched[m.Source] = s
			m.Directory, m.HasData, m.Unwritten = dir, s.HasData, !s.Written
		}
	}
}

// SearchAll returns what was written to each of the volumes' directories that exists. Compose passes a volume on to
// the next container, so what counts is the age of the volume.
func (a *Searcher) SearchAll(dirs []string) map[string]SearchResult {
	a.mu.Lock()
	defer a.mu.Unlock()
	before, now := a.searched, time.Now()
	a.searched = map[string]SearchResult{}
	found := map[string]SearchResult{}
	for _, dir := range dirs {
		volume, err := os.Stat(filepath.Dir(dir)) // the engine modifies it only when it creates the volume
		if err != nil {
			continue
		}
		name := volume.Name()
		s := before[name]
		if !s.HasData && !now.Before(s.next) {
			wasWritten := s.Written // a report must not change with every temporary file
			s = searchVolume(dir, volume.ModTime(), now.Add(searchTimeout))
			s.Written = s.Written || wasWritten
		}
		a.searched[name], found[dir] = s, s
	}
	return found
}

// MayBeWritten reports whether a volume's directory has files that are newer than the volume, or could not be searched in
// time. It misses files that were given old times, so false is no proof.
func MayBeWritten(dir string, deadline time.Time) bool {
	volume, err := os.Stat(filepath.Dir(dir))
	return err != nil || hasRecord(dir) || searchVolume(dir, volume.ModTime(), deadline).Written
}

// searchVolume adds up the files that were modified since a container or its volume was created. Those that the engine has copied
// from the image are older. The deadline applies only to a large volume.
func searchVolume(dir string, created, deadline time.Time) SearchResult {
	var entries int
	var written int64
	var cutShort bool
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error { // the task may be deleting files
		entries++
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil && !info.ModTime().Before(created) {
				written += info.Size()
			}
		}
		if written >= anonymous.SubstantialBytes || entries > smallVolume && time.Now().After(deadline) {
			cutShort = true
			return fs.SkipAll
		}
		return nil
	})
	s := SearchResult{HasData: written >= anonymous.SubstantialBytes, Written: written > 0 || cutShort}
	if entries > smallVolume {
		s.next = time.Now().Add(largeInterval)
	}
	return s
}
