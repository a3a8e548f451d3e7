package output

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadInAPipePrintsEveryTenSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := NewTransferReporter(&out, "web")
		for i := range 95 {
			r.Report(Step{Text: fmt.Sprintf("uploading %d of 95", i)})
			time.Sleep(time.Second)
		}
		r.End()
		if n := strings.Count(out.String(), "\n"); n != 10 {
			t.Errorf("got %d lines in 95 seconds:\n%s", n, out.String())
		}
	})
}

func TestLongWaitInAPipeIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := NewReporter(&out, "app")
		for second := range 600 {
			s := Step{Text: "0/12 services", Timeout: time.Now().Add(time.Minute)}
			for i := range 12 {
				s.Parts = append(s.Parts, Part{Name: fmt.Sprint("s", i), Text: fmt.Sprint("has failed ", second, " times")})
			}
			if second >= 300 {
				s.Parts[0] = Part{Name: "s0", Text: "1/1 running", Finished: true}
			}
			r.Report(s)
			time.Sleep(time.Second)
		}
		r.Report(Step{Text: "12/12 services", Reached: true})
		r.End()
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
		r := NewReporter(&out, "app")
		for second := range 70 {
			r.Report(Step{Text: "starting", Check: fmt.Sprint("refused at ", second)})
			time.Sleep(time.Second)
		}
		r.End()
		if n := strings.Count(out.String(), "health check: refused"); n != 3 {
			t.Errorf("got:\n%s", out.String())
		}
	})
}
