package backupnode

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
)

// scriptedTask runs a function in place of every command.
type scriptedTask struct {
	nodelink.Task
	nodelink.Process
	run    func(stdout, stderr io.Writer, closed <-chan struct{}) (int, error)
	closed chan struct{}
	once   sync.Once
}

func (s *scriptedTask) Exec(context.Context, *skep.ExecCommand) (nodelink.Process, error) {
	return s, nil
}

func (s *scriptedTask) Wait(stdout, stderr io.Writer) (int, error) {
	return s.run(stdout, stderr, s.closed)
}

func (s *scriptedTask) Signal(syscall.Signal) {}

func (s *scriptedTask) Close() { s.once.Do(func() { close(s.closed) }) }

// slowStorage takes an hour for each write.
type slowStorage struct{}

func (slowStorage) Write(p []byte) (int, error) {
	<-time.After(time.Hour)
	return len(p), nil
}

func TestCommandEndsOnlyIfItStalls(t *testing.T) {
	const password = "hunter22"
	for name, c := range map[string]struct {
		// silence passes before each of ten messages.
		silence time.Duration
		status  int
		err     error
		want    string
	}{
		"it reports progress": {silence: 10 * time.Minute},
		"it hangs":            {silence: 24 * time.Hour, want: "has printed nothing for 15m"},
		"it fails":            {status: 1, want: "exited with status 1"},
		"it is lost":          {err: errors.New(password), want: "run the backup command"},
	} {
		synctest.Test(t, func(t *testing.T) {
			task := &scriptedTask{closed: make(chan struct{}), run: func(stdout, stderr io.Writer, closed <-chan struct{}) (int, error) {
				for range 10 {
					_, _ = io.WriteString(stderr, password)
					select {
					case <-time.After(c.silence):
					case <-closed:
						return 0, io.ErrClosedPipe
					}
				}
				_, _ = io.WriteString(stdout, "dump")
				return c.status, c.err
			}}
			err := runCommand(t.Context(), task, []string{"dump"}, slowStorage{})
			if c.want == "" {
				must(t, err)
				return
			}
			if err == nil || !strings.Contains(err.Error(), password) {
				t.Fatalf("%s: got %v", name, err)
			}
			if shown := state.WithoutCommandMessages(err.Error()); !strings.Contains(shown, c.want) || strings.Contains(shown, password) {
				t.Errorf("%s: readers see %q", name, shown)
			}
		})
	}
}
