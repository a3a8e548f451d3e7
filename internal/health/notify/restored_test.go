package notify

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

func TestRestoredSwarmSaysSoUntilItsBackupsResume(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.add("chat", "/chat", skep.Receiver_NTFY, nil)
		if err := MarkRestored(f.t.Context(), f.cfg.Store); err != nil {
			f.t.Fatal(err)
		}
		expect := func(id string, marked bool) {
			f.t.Helper()
			f.report(10*time.Minute, critical(id, "node is down"))
			for path, mark := range map[string]string{"/ok": `"restored":`, "/chat": "[restored swarm] "} {
				if got := f.take(path); len(got) == 0 || strings.Contains(got[0].body, mark) != marked {
					f.t.Errorf("%s: got %v, want the mark: %t", id, got, marked)
				}
			}
		}
		suspend := func(suspended bool) {
			plan := &skep.BackupPlan{Schedule: &skep.JobSchedule{Suspended: suspended}}
			if _, err := f.cfg.Store.Propose(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) }); err != nil {
				f.t.Fatal(err)
			}
		}
		expect("without a repository", true)
		suspend(true)
		expect("suspended", true)
		suspend(false)
		expect("resumed", false)
	})
}

func TestDrillSendsNothing(t *testing.T) {
	run(t, func(f *fixture) {
		f.stopLeader()
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.add("alive", "/ok", skep.Receiver_JSON, durationpb.New(time.Minute))
		if err := RemoveForDrill(f.t.Context(), f.cfg.Store); err != nil {
			f.t.Fatal(err)
		}
		f.lead()
		f.report(time.Hour, critical("down", "node is down"))
		if got := f.take("/ok"); len(got) > 0 {
			f.t.Errorf("got %v", got)
		}
	})
}
