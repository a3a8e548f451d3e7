package notify

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/store"
	"skep/store/collection"
)

func TestReceiverHearsWhenAProblemGetsWorse(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.add("phone", "/ntfy", skep.Receiver_NTFY, nil)
		lacking, down := warning("web", "web lacks a task"), critical("web", "web is down")
		down.CheckOutput = "a password"
		f.report(2*time.Minute, lacking)
		f.report(30*time.Second, down) // too brief
		f.report(time.Hour, lacking)
		f.expect("STARTED web")
		f.take("/ntfy")

		f.changeLeader()
		f.report(2*time.Minute, down)
		if body := f.take("/ok")[0].body; !strings.Contains(body, "WORSENED") || strings.Contains(body, "password") {
			f.t.Errorf("got %s", body)
		}
		if got := f.take("/ntfy"); len(got) != 1 || got[0].body != "Critical: web is down\nBefore: web lacks a task" {
			f.t.Errorf("got %v", got)
		}
		f.changeLeader()
		f.report(5*time.Minute, lacking) // the receiver still believes the worst
		f.report(time.Hour, down)
		f.expect()
		f.report(problem.CalmPeriod+time.Minute, lacking)
		f.report(2*time.Minute, down)
		f.report(2 * time.Minute)
		f.expect("WORSENED web", "ENDED web")
		if got := f.take("/ntfy"); got[len(got)-1].body != "Resolved: web is down" {
			f.t.Errorf("got %v", got)
		}
	})
}

func TestProblemThatEndsWhileItsMessageIsGatheredIsNotSent(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("phone", "/ntfy", skep.Receiver_NTFY, nil)
		ended, lasting := warning("a", "backups are suspended"), warning("b", "web lacks a task")
		f.report(30*time.Second, ended)
		f.report(44*time.Second, ended, lasting) // the first has settled, and waits for the second
		f.report(time.Hour, lasting)
		if got := f.take("/ntfy"); len(got) != 1 || got[0].body != "Warning: web lacks a task" {
			f.t.Errorf("got %v, want only the problem that lasts", got)
		}
	})
}

func TestCriticalProblemIsRepeatedDaily(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		silenced := critical("b", "")
		f.report(2*time.Minute, critical("a", ""), silenced, warning("c", ""))
		f.expect("STARTED a", "STARTED b", "STARTED c")
		silenced = &skep.Problem{Id: "b", Severity: skep.Problem_CRITICAL, CausedBy: "node-drained/n"}
		problems := []*skep.Problem{critical("a", ""), silenced, warning("c", "")}
		for range 2 {
			f.report(12*time.Hour, problems...)
			f.changeLeader()
			f.report(11*time.Hour+50*time.Minute, problems...)
			f.expect()
			f.report(10*time.Minute, problems...)
			f.expect("REMINDER a")
		}

		f.handle("/ok", func(http.Header, request) int { return http.StatusBadGateway })
		f.report(50*time.Hour, problems...)
		if r := f.Receivers()[0]; r.Waiting != 1 {
			f.t.Errorf("got %v, want one reminder to wait", r)
		}
	})
}

func TestProblemThatComesAndGoesIsReportedOnce(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		cycle := func(times int, on, off time.Duration) {
			for range times {
				f.report(on, warning("a", ""))
				f.report(off)
			}
		}
		cycle(problem.FlapCount, 45*time.Second, 40*time.Second)
		f.expect("STARTED a")
		cycle(3, 30*time.Second, 5*time.Minute)
		f.changeLeader()
		f.report(2 * time.Minute)
		cycle(3, 3*time.Minute, 5*time.Minute)
		f.expect()
		f.report(problem.CalmPeriod)
		f.expect("ENDED a")

		cycle(20, 2*time.Minute, 2*time.Minute)
		f.expect("STARTED a", "ENDED a", "STARTED a", "ENDED a", "STARTED a")
		f.report(time.Hour, warning("a", "")) // it no longer comes and goes, so its end is prompt
		f.report(2 * time.Minute)
		f.expect("ENDED a")
	})
}

// A leader up to 0.3.0 stores only the open problems and the queue, and keeps the fields that it does not know.
func TestProgressOfAnotherReleaseIsContinued(t *testing.T) {
	run(t, func(f *fixture) {
		f.stopLeader()
		progress := &skep.ReceiverProgress{
			Open:    []*skep.Problem{warning("worse", ""), critical("lasting", ""), warning("gone", "")},
			Queue:   []*skep.Notification{newMessage(skep.Notification_STARTED, time.Now(), warning("gone", ""), "Warning")},
			Notices: map[string]*skep.ProblemNotice{"closed by the older leader": {Dropped: true}},
		}
		later := protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1)
		progress.ProtoReflect().SetUnknown(later)
		err := f.cfg.Store.Update(f.t.Context(), func(tx *store.Tx) error {
			return collection.Receivers().Put(tx, &skep.StoredReceiver{
				Id: "1", Url: "http://10.0.0.2/ok", Receiver: &skep.Receiver{Name: "ops"}, Progress: progress,
			})
		})
		if err != nil {
			f.t.Fatal(err)
		}
		f.report(0, critical("worse", ""), critical("lasting", ""))
		f.lead()
		f.wait(23 * time.Hour)
		f.expect("STARTED gone", "WORSENED worse", "ENDED gone")
		f.wait(2 * time.Hour)
		f.expect("REMINDER lasting", "REMINDER worse")
		stored := all(f.cfg.Store.Read())[0].Progress
		if len(stored.Open) != 2 || len(stored.Notices) != 2 || string(stored.ProtoReflect().GetUnknown()) != string(later) {
			f.t.Errorf("stored %v", stored)
		}
	})
}
