package output

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/internal/stack/remark"
)

func TestProgressOnATerminalHasALinePerUnfinishedPart(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	r := &screenReporter{out: &out, name: "app", size: func() (int, int) { return 20, 5 }}
	expect := func(want string) {
		t.Helper()
		if out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
		out.Reset()
	}
	r.Report(Step{Text: "0/9", Parts: slices.Repeat([]Part{{Name: "db", Text: "0/1"}}, 9)})
	expect("\r\x1b[Japp 0/9\n  db 0/1\n  db 0/1\n  and 7 more")
	later := Step{Text: "1/2", Parts: []Part{
		{Name: "db", Text: "1/1", Finished: true}, {Name: "web", Text: "waits for something long"},
	}}
	r.Report(later)
	expect("\x1b[3A\r\x1b[Japp 1/2\n  web waits for\n      something\n      long")
	r.Report(later)
	expect("")
	r.End()
	expect("\x1b[3A\r\x1b[Japp 1/2\n")
}

func TestScreenShowsTheTimeoutOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := &screenReporter{out: &out, name: "app", size: func() (int, int) { return 80, 24 }}
		r.Report(Step{Text: "0/2", Timeout: time.Now().Add(time.Minute), Parts: []Part{
			{Name: "db", Text: "0/1"}, {Name: "web", Text: "0/1", deadline: time.Now().Add(time.Second)},
		}})
		if want := "\r\x1b[Japp 0/2\n  db 0/1\n  web 0/1; giving up in 1s"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}

func TestCountdownShowsTheFirstLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			own, whole time.Duration
			want       string
		}{
			{time.Second, time.Minute, "; giving up in 1s"},
			{time.Hour, time.Minute, "; timeout in 1m0s"},
			{0, time.Minute, "; timeout in 1m0s"},
			{time.Second, 0, "; giving up in 1s"},
			{0, 100 * 365 * 24 * time.Hour, ""},
		} {
			if got := countdown(time.Time{}, Step{Timeout: time.Now().Add(c.whole)}, Wait{deadline: time.Now().Add(c.own)}); got != c.want {
				t.Errorf("%v: got %q", c, got)
			}
		}
	})
}

func TestNoteOnSeveralServicesIsAboutEach(t *testing.T) {
	t.Parallel()
	got := NoteLines(GroupNotes([]remark.Remark{
		remark.AboutService(remark.Spec, "a", "it has host settings"), remark.AboutService(remark.Spec, "b", "it has host settings"), remark.AboutService(remark.Spec, "c", "it has exited"),
		remark.AboutService(remark.Spec, "a", "its image is old"), remark.AboutService(remark.Spec, "b", "its image is old"),
	}))
	want := []string{"services a, b: each has host settings", "service c: it has exited", "services a, b: for each, its image is old"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
