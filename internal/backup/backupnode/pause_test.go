package backupnode

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/testing/testhost"
)

type engineAt struct {
	Engine
	socket string
}

func (e engineAt) Socket() string { return e.socket }

func TestRecordedPauseEndsOnceTheEngineAnswers(t *testing.T) {
	dir := t.TempDir()
	runner := New(Config{Engine: engineAt{socket: dir + "/sock"}, PauseRecord: filepath.Join(dir, PauseRecordName)})
	write(t, runner.PauseRecord, "db\ngone")
	stopping, stop := context.WithCancel(t.Context())
	if stop(); runner.resumeRecorded(stopping) == nil || read(runner.PauseRecord) == "" {
		t.Fatal("the record is gone, although nothing has resumed")
	}
	var resumed sync.Map
	engine := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		switch container := path.Base(path.Dir(r.URL.Path)); {
		case container == "gone":
			out.WriteHeader(http.StatusNotFound)
		case path.Base(r.URL.Path) == "unpause":
			resumed.Store(container, true)
		}
	}))
	listener, err := net.Listen("unix", dir+"/sock")
	must(t, err)
	must(t, engine.Listener.Close())
	engine.Listener = listener
	engine.Start()
	defer engine.Close()
	must(t, runner.EndPause(t.Context()))
	if _, found := resumed.Load("db"); !found || hasData(runner.PauseRecord) {
		t.Errorf("resumed: %t; the record has %q", found, read(runner.PauseRecord))
	}
}

// restic skips a file whose status time is as it was in the last snapshot.
func TestMappedWriteAfterABackupIsReadByTheNext(t *testing.T) {
	if os.Geteuid() != 0 {
		testhost.Lacks(t, "root")
	}
	dir := t.TempDir()
	write(t, dir+"/data/file", "old")
	file, err := os.OpenFile(dir+"/data/file", os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	memory, err := unix.Mmap(int(file.Fd()), 0, 3, unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(memory)) }()
	// This restic lets the test dirty the page, and then notes the status time.
	must(t, unix.Mkfifo(dir+"/turn", 0o600))
	script := "#!/bin/sh\n[ $1 = version ] && exec echo restic 0.18.1\ncat " + dir + "/turn\nstat -c %z data/file >" + dir + "/seen\n" +
		"sleep 0.05\necho '{\"message_type\":\"summary\",\"snapshot_id\":\"2\"}'\n"
	must(t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	go func() {
		if turn, err := os.OpenFile(dir+"/turn", os.O_WRONLY, 0); err == nil {
			copy(memory, "one")
			_ = turn.Close()
		}
	}()
	p := &piece{path: dir + "/data"}
	New(Config{}).saveFiles(t.Context(), restic.Repository{BackupRepository: &skep.BackupRepository{}}, []*piece{p}, 0)
	must(t, p.err)
	now, err := exec.CommandContext(t.Context(), "stat", "-c", "%z", dir+"/data/file").Output()
	if must(t, err); string(now) == read(dir+"/seen") {
		t.Error("the file has a dirty page, and the status time that restic has seen")
	}
}
