package process

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/agent/exec"
)

func newLog(t *testing.T, size int64) *logWriter {
	w := &logWriter{dir: directory(t.TempDir()), limits: logLimits{Size: size, Files: 2}}
	t.Cleanup(w.close)
	return w
}

// expectLog reads a running task's log and calls afterEach between messages. A follower stops
// when it has len(want) messages.
func expectLog(t *testing.T, w *logWriter, options exec.LogOptions, afterEach func(), want ...string) {
	t.Helper()
	var got []string
	for m, err := range readLogs(t.Context(), w.dir, options, func() (bool, error) { return false, nil }) {
		if err != nil {
			t.Fatal(err)
		}
		if m.Notice {
			m.Data = []byte("notice")
		}
		if got = append(got, string(m.Data)); len(got) > len(want) || options.Follow && len(got) == len(want) {
			break
		}
		afterEach()
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %.20q, want %.20q", got, want)
	}
}

func TestPartialWritesFormOneLine(t *testing.T) {
	t.Parallel()
	w := newLog(t, 1<<20)
	w.write(stdout, time.Now(), []byte("one "))
	w.write(stderr, time.Now(), []byte("error\n"))
	expectLog(t, w, exec.LogOptions{Follow: true}, func() { w.write(stdout, time.Now(), []byte("line\n")) }, "error\n", "one line\n")
	expectLog(t, w, exec.LogOptions{Tail: 1}, func() {}, "one line\n")

	part := strings.Repeat("x", chunk)
	for range maxLine/chunk + 1 {
		w.write(stdout, time.Now(), []byte(part))
	}
	expectLog(t, w, exec.LogOptions{Tail: 2}, func() {}, strings.Repeat("x", maxLine), part)
}

func TestReaderSlowerThanRotation(t *testing.T) {
	t.Parallel()
	w := newLog(t, 1) // one write per file
	flood := func() {
		for range 5 {
			w.write(stdout, time.Now(), []byte("y\n"))
		}
	}
	w.write(stdout, time.Now(), []byte("a\n"))
	w.write(stdout, time.Now(), []byte("b\n"))
	expectLog(t, w, exec.LogOptions{}, flood, "a\n", "b\n")
	expectLog(t, w, exec.LogOptions{Follow: true}, flood, "y\n", "y\n", "notice", "y\n")
}

func TestFailedLogWriteIsReported(t *testing.T) {
	t.Parallel()
	w := newLog(t, 1<<20)
	w.write(stdout, time.Now(), []byte("a\n"))
	w.file.Close()
	w.write(stdout, time.Now(), []byte("lost\n"))
	w.close()
	w.write(stdout, time.Now(), []byte("b\n"))
	expectLog(t, w, exec.LogOptions{}, func() {}, "a\n", "notice", "b\n")
}

func TestEveryLineHasItsOwnTimestamp(t *testing.T) {
	t.Parallel()
	w, now := newLog(t, 1<<20), time.Now()
	w.write(stdout, now, []byte("a\nb\n"))
	w.write(stderr, now, []byte("c\n"))
	expectLog(t, w, exec.LogOptions{Since: now.Add(time.Nanosecond)}, func() {}, "b\n", "c\n")
}

func TestControllerClosedWhileFollowing(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		size   int64
		remove bool
		want   string
	}{
		{"removed", 1 << 20, true, "a\nb\nc\n"},
		{"rotated and removed", 1, true, "a\nb\nlines are missing here: the rest of the log is no longer available"},
		{"still running", 1 << 20, false, "a\nb\nc\n" + exec.ErrControllerClosed.Error()},
	} {
		w := newLog(t, test.size)
		w.write(stdout, time.Now(), []byte("a\nb\n"))
		c := &controller{dir: w.dir}
		var got strings.Builder
		for m, err := range c.Logs(t.Context(), exec.LogOptions{Follow: true}) {
			if got.Write(m.Data); err != nil {
				got.WriteString(err.Error())
			}
			if got.String() != "a\n" {
				continue
			}
			w.write(stdout, time.Now(), []byte("c\n"))
			if test.remove {
				if err := os.RemoveAll(string(w.dir)); err != nil {
					t.Fatal(err)
				}
			}
			c.life.End()
		}
		if got.String() != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got.String(), test.want)
		}
	}
}
