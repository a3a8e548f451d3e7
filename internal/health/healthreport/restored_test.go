package healthreport_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

// restoreSwarm gives db a backup, and leaves its claim and the report of its node as 'swarmd restore' does.
func (w *world) restoreSwarm() {
	w.startDatabase()
	w.backups(&skep.BackupPlan{})
	w.saved("")
	restored, err := claims.SwarmRestored(w.Store.Read(), w.Cluster.Now())
	if err != nil {
		w.t.Fatal(err)
	}
	w.Do(w.t, func(tx *store.Tx) error {
		return collection.VolumeClaims().Put(tx, collection.VolumeClaims().All(restored)[0])
	})
	w.Do(w.t, func(tx *store.Tx) error {
		return collection.Inventories().Put(tx, collection.Inventories().All(restored)[0])
	})
}

func TestRestoredSwarmIsAdvisedOnceToRestoreAllData(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*world){
		"the lost node is still ready": func(*world) {},
		"the lost node is down":        script("node a state=down; wait 1m"),
		"the node has no volumes":      func(w *world) { w.volumes() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.restoreSwarm()
			then(w)
			var advice string
			for _, p := range w.report().Problems {
				advice += p.Next + "\n"
				if p.ServiceId != "" && p.CausedBy != problem.DataNotRestored.ID("") {
					t.Errorf("the data is not the cause of %v", p)
				}
			}
			isOnce := strings.Count(advice, "swarmctl volume") == 1
			if !isOnce || !strings.Contains(advice, "'swarmctl volume restore --all'") {
				t.Errorf("the advice is:\n%s", advice)
			}
		})
	}
}

func TestDisconnectedEngineIsOnlyAdvisedToReconnect(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.restoreSwarm()
	w.pair("ad", "a", pair.Record{Problem: "moved", AddressMismatch: true})
	w.run("node a state=down; wait 1m")
	if report := w.report().String(); strings.Contains(report, "swarmctl volume") || !strings.Contains(report, "swarmd stop-containers") {
		t.Errorf("the report is %s", report)
	}
}

func TestNobodyIsSentToCheckDataOnALostNode(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.restoreSwarm()
	w.saved("it has never worked")
	step{script("node a state=down; wait 1m"), "it is not confirmed that volume data on node a has the current data of db.1",
		"restored", "if it is permanently lost, run 'swarmctl volume release data --node a'"}.take(w, problem.DataUnconfirmed, skep.Problem_WARNING)
}

func TestTaskFromTheBackupIsNotReportedAsStoppedFromOutside(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	w.Wait(time.Hour)
	w.backups(&skep.BackupPlan{Forgotten: []*skep.ForgottenPeriod{{To: timestamppb.New(w.Cluster.Now())}}})
	w.endFromOutside("t1", state.EndedContainer{StoppedAt: w.Cluster.Now()})
	for _, p := range w.report().Problems {
		if strings.Contains(p.What, "stopped from outside") {
			t.Errorf("got %v", p)
		}
	}
}
