package anonymousnode

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/internal/data/imagevolume"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/sys/vfs"
)

// copyTime is how long a file may look new while the engine copies it from the image. It gets its old time afterwards.
const copyTime = 10 * time.Second

// Provisional finds the volumes of builds and jobs that have been written to. The zero value is ready for use.
type Provisional struct {
	mu       sync.Mutex
	searches map[string]*search // by the volume's name
}

// Describe sets the field Written of the volumes, whose users must be known. A search that takes too long goes on
// during the next call. Unless the report is routine, a large volume that is or was just in use is searched again.
func (p *Provisional) Describe(volumes []volumerecord.Volume, isRoutine bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, now := p.searches, time.Now()
	p.searches = map[string]*search{}
	for _, v := range volumes {
		name := v.Reported.Name
		if !imagevolume.IsProvisional(name) || strings.Contains(name, ".node_modules.") { // the latter are large, and never data
			continue
		}
		s, err := newSearch(name, v.Mountpoint)
		if err != nil { // swarmd may see other files than the engine
			continue
		}
		if earlier := before[name]; earlier != nil && earlier.created.Equal(s.created) {
			s = earlier
		}
		isUsed := len(v.Reported.TaskIds) > 0
		if isUsed && s.usedSince.IsZero() {
			s.usedSince = now
		}
		s.mayHaveChanged = s.mayHaveChanged || isUsed
		isDue := s.entries <= smallVolume || now.Sub(s.began) >= largeInterval || !isRoutine && s.mayHaveChanged
		if !s.written && len(s.pending) == 0 && isDue {
			s.begin(now)
			s.mayHaveChanged = isUsed
		}
		s.proceed(now.Add(searchTimeout))
		p.searches[name], v.Reported.Written = s, s.written
	}
}

// IsUnwritten reports whether a volume is provisional, and a search has found nothing but the image's files and caches.
// No container may be starting with it.
func IsUnwritten(volume, dir string, deadline time.Time) bool {
	s, err := newSearch(volume, dir)
	if err != nil || !imagevolume.IsProvisional(volume) {
		return false
	}
	s.usedSince = time.Now()
	s.begin(s.usedSince)
	s.proceed(deadline)
	return !s.written && len(s.pending) == 0
}

// search is the state of one provisional volume.
type search struct {
	dir     string
	isBuilt bool
	// created is when the engine has created the volume, and usedSince when a running task was first seen with it.
	created, usedSince time.Time
	written            bool
	// mayHaveChanged is set if a task has run with the volume since the latest pass began.
	mayHaveChanged bool

	// The other fields describe the latest pass. It is complete once no path is pending.
	began   time.Time
	entries int
	pending []string
}

func newSearch(volume, dir string) (*search, error) {
	info, err := os.Stat(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	return &search{dir: dir, isBuilt: imagevolume.IsBuilt(volume), created: info.ModTime(), written: hasRecord(dir)}, nil
}

// hasRecord reports whether a volume has had a claim, and so has data. Writing the record has changed its time of creation.
func hasRecord(dir string) bool {
	id, _ := volumerecord.ID(vfs.OS(), dir)
	return id != ""
}

func (s *search) begin(now time.Time) { s.began, s.entries, s.pending = now, 0, []string{s.dir} }

// proceed continues the pass. The deadline applies only once it has seen as many entries as a small volume has.
func (s *search) proceed(deadline time.Time) {
	for seen := 0; !s.written && len(s.pending) > 0; seen++ {
		if seen > smallVolume && time.Now().After(deadline) {
			return
		}
		last := len(s.pending) - 1
		file := s.pending[last]
		s.pending = s.pending[:last]
		s.entries++
		s.visit(file)
	}
	s.pending = nil
}

// visit ignores errors, because a task may be deleting files.
func (s *search) visit(file string) {
	var stat unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, file, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &stat) != nil {
		return
	}
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		extension := filepath.Ext(file)
		s.written = extension != ".pyc" && extension != ".pid" && s.isData(&stat)
	case unix.S_IFDIR:
		if imagevolume.IsCache(filepath.Base(file)) {
			return
		}
		entries, _ := os.ReadDir(file)
		for _, entry := range entries {
			s.pending = append(s.pending, filepath.Join(file, entry.Name()))
		}
	}
}

// isData reports whether a container has added or changed a regular file. Any file in the volume of a job counts.
func (s *search) isData(stat *unix.Statx_t) bool {
	if !s.isBuilt {
		return true
	}
	modified, changed := timeOf(stat.Mtime), timeOf(stat.Ctime)
	isFilled := !s.usedSince.IsZero()
	if !isFilled && time.Since(changed) < copyTime {
		return false
	}
	if isFilled && stat.Mask&unix.STATX_BTIME != 0 && timeOf(stat.Btime).After(s.usedSince) {
		return true // even if it was given an old time, as by tar
	}
	// A file of the image is newer than its own inode if the clock of the build was ahead.
	return !modified.Before(s.created) && !modified.After(changed)
}

func timeOf(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }
