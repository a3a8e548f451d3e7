package cli

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
)

func TestUploadInAPipePrintsEveryTenSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := newTransferReporter(&out, "web")
		for i := range 95 {
			r.report(step{text: fmt.Sprintf("uploading %d of 95", i)})
			time.Sleep(time.Second)
		}
		r.end()
		if n := strings.Count(out.String(), "\n"); n != 10 {
			t.Errorf("got %d lines in 95 seconds:\n%s", n, out.String())
		}
	})
}

func TestLongWaitInAPipeIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := newReporter(&out, "app")
		for second := range 600 {
			s := step{text: "0/12 services", timeout: time.Now().Add(time.Minute)}
			for i := range 12 {
				s.parts = append(s.parts, part{name: fmt.Sprint("s", i), text: fmt.Sprint("has failed ", second, " times")})
			}
			if second >= 300 {
				s.parts[0] = part{name: "s0", text: "1/1 running", finished: true}
			}
			r.report(s)
			time.Sleep(time.Second)
		}
		r.report(step{text: "12/12 services", reached: true})
		r.end()
		log := out.String()
		if len(log) > 12<<10 || strings.Count(log, "s0 1/1 running\n") != 1 || !strings.HasSuffix(log, "12/12 services\n") {
			t.Errorf("want a short log with what has finished, got %d bytes:\n%s", len(log), log)
		}
		if n := strings.Count(log, "waiting for s1, s2, s3 and 8 more; s1 has failed"); n < 9 || !strings.Contains(log, "times; timeout in") {
			t.Errorf("want a digest every 30 seconds, got %d:\n%s", n, log)
		}
	})
}

func TestChangingOutputOfACheckIsPrintedEvery30Seconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := newReporter(&out, "app")
		for second := range 70 {
			r.report(step{text: "starting", check: fmt.Sprint("refused at ", second)})
			time.Sleep(time.Second)
		}
		r.end()
		if n := strings.Count(out.String(), "health check: refused"); n != 3 {
			t.Errorf("got:\n%s", out.String())
		}
	})
}

func TestLogLinesOfADeployInAPipeAreBounded(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	w := &deployWatch{app: &app{console: &console{Out: &out}}}
	for _, service := range []string{"a", "b", "c", "d"} {
		for reading := range 10 {
			lines := strings.Repeat("\n  | "+strings.Repeat("x", 95), 29)
			w.sayLog(&skep.DeployedService{Name: service, Log: fmt.Sprint("Last log lines of ", service, ":", lines, "\n  | end ", reading)})
		}
		if n := strings.Count(out.String(), "see 'swarmctl service logs "+service+"'"); n != 1 {
			t.Errorf("the rest of the log of %s is mentioned %d times", service, n)
		}
	}
	if log := out.String(); len(log) > 9<<10 || !strings.Contains(log, "| end 1\nFurther") || !strings.Contains(log, "lines of b:") {
		t.Errorf("got %d bytes:\n%s", len(log), log)
	}
}
