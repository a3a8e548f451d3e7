package anonymousnode

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/sys/vfs"
)

const builtVolume, jobVolume = "app_web.1.data..build-0123456789ab", "app_sync.state..job"

// filled is a volume that an engine has created an hour ago.
type filled struct {
	t         *testing.T
	name, dir string
	searches  Provisional
}

func newFilled(t *testing.T, name string) *filled {
	v := &filled{t: t, name: name, dir: filepath.Join(t.TempDir(), "_data")}
	created := time.Now().Add(-time.Hour)
	if os.Mkdir(v.dir, 0o700) != nil || os.Chtimes(filepath.Dir(v.dir), created, created) != nil {
		t.Fatal("failed to create the volume")
	}
	return v
}

// write creates an empty file. Unless age is 0, it then changes the file's time.
func (v *filled) write(name string, age time.Duration) {
	file, at := filepath.Join(v.dir, name), time.Now().Add(-age)
	if os.MkdirAll(filepath.Dir(file), 0o700) != nil || os.WriteFile(file, nil, 0o600) != nil || age != 0 && os.Chtimes(file, at, at) != nil {
		v.t.Fatal("failed to write", name)
	}
}

func (v *filled) isWritten(isRoutine bool, tasks ...string) bool {
	reported := &skep.ReportedVolume{Name: v.name, TaskIds: tasks}
	v.searches.Describe([]volumerecord.Volume{{Reported: reported, Mountpoint: v.dir}}, isRoutine)
	return reported.Written
}

func TestWhichFilesMakeABuiltVolumeData(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]bool{
		"uploads/photo": true, "seed": true, "cache": true,
		"node_modules/left-pad/index.js": false, "app/__pycache__/main": false, ".next/cache/page": false, "main.pyc": false, "server.pid": false,
	} {
		v := newFilled(t, builtVolume)
		v.write("seed", 2*time.Hour)
		v.write("from a build whose clock is ahead", -time.Hour)
		if v.isWritten(true, "task") {
			t.Fatal("the files of the image count as written")
		}
		v.write(file, 0)
		if got := v.isWritten(true); got != want || IsUnwritten(v.name, v.dir, time.Now()) == want {
			t.Errorf("%s: got %v, want %v", file, got, want)
		}
		if os.RemoveAll(filepath.Join(v.dir, file)); v.isWritten(true) != want {
			t.Errorf("%s: its deletion changes the report", file)
		}
	}
}

func TestAFileThatTheEngineIsCopyingIsNoData(t *testing.T) {
	t.Parallel()
	v := newFilled(t, builtVolume)
	v.write("seed", 0)
	if v.isWritten(false) {
		t.Error("it counts as written")
	}
}

func TestAnAddedFileWithAnOldTimeIsData(t *testing.T) {
	t.Parallel()
	v := newFilled(t, builtVolume)
	v.isWritten(true, "task")
	v.searches.searches[v.name].usedSince = time.Now().Add(-time.Minute)
	v.write("unpacked", 2*time.Hour)
	if !v.isWritten(true, "task") {
		t.Error("it does not count as written")
	}
}

func TestAnyFileOfAJobIsData(t *testing.T) {
	t.Parallel()
	v := newFilled(t, jobVolume)
	if v.isWritten(true) {
		t.Error("an empty volume counts as written")
	}
	v.write("synchronized", 2*time.Hour)
	if !v.isWritten(true) {
		t.Error("a file with an old time does not count")
	}
}

func TestAVolumeThatHasHadAClaimStaysData(t *testing.T) {
	t.Parallel()
	v := newFilled(t, builtVolume)
	v.write("upload", time.Minute)
	volumerecord.EnsureID(vfs.OS(), v.dir) // this makes the volume seem newer than the upload
	if !v.isWritten(true) || !MayBeWritten(v.dir, time.Now()) || IsUnwritten(v.name, v.dir, time.Now()) {
		t.Error("it counts as unwritten")
	}
}

func TestALargeVolume(t *testing.T) {
	t.Parallel()
	v := newFilled(t, builtVolume)
	for i := range smallVolume + 10 {
		v.write(fmt.Sprint("vendor/", i), 2*time.Hour)
	}
	if IsUnwritten(v.name, v.dir, time.Time{}) {
		t.Error("a search that has timed out proves that it is unwritten")
	}
	v.isWritten(true, "task")
	s := v.searches.searches[v.name]
	s.proceed(time.Now().Add(time.Hour))

	v.write("a upload", 0) // the search comes to it last
	if v.isWritten(true, "task") {
		t.Error("a routine report searches it again")
	}
	s.begin(time.Now())
	if s.proceed(time.Time{}); s.written {
		t.Error("a search that has timed out counts as a write")
	}
	if s.proceed(time.Time{}); !s.written {
		t.Error("the search does not go on")
	}
	s.written = false
	if v.isWritten(false, "task"); !s.written && len(s.pending) == 0 {
		t.Error("a report for which something waits does not search it again")
	}
}
