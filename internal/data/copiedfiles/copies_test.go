package copiedfiles

import (
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

func TestOriginSurvivesFailuresRollbacksAndRestarts(t *testing.T) {
	t.Parallel()
	const succeeded, failed = skep.StackDeploy_SUCCEEDED, skep.StackDeploy_FAILED
	written := []*skep.DeployedService{{Written: true}}
	deploys := []*skep.StackDeploy{
		{Outcome: failed}, {Outcome: succeeded}, {Outcome: failed}, {Outcome: succeeded, Rollback: true},
		{Outcome: succeeded, Operation: skep.StackDeploy_RESTART}, {Outcome: succeeded},
		{Outcome: failed, Services: written, UndoId: "undo"}, {Outcome: failed, Services: written},
	}
	for last, want := range []int{0, 1, 1, 1, 1, 5, 5, 7} {
		if got := Origin(deploys[:last+1]); got != deploys[want] {
			t.Errorf("after deploy %d: got %v, want deploy %d", last, got, want)
		}
	}
}

func TestDiffers(t *testing.T) {
	t.Parallel()
	path, other := filepath.Join(t.TempDir(), "empty"), Sum([]byte("one"), nil)
	if Differs(path, other) || Differs(filepath.Dir(path), other) {
		t.Error("a missing file or a folder differs")
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if Differs(path, Sum([]byte(EmptyTemplate), &api.Driver{Name: "golang"})) || !Differs(path, other) {
		t.Error("an empty file must match only its template")
	}
}

func TestAHungReadKeepsTheLastReport(t *testing.T) {
	t.Parallel()
	var c Checker
	c.reading.Store(true)
	stale := c.Stale(t.Context(), []*skep.CopyCheck{{Id: "same"}, {Id: "stale", Sha256: []byte{1}, DiffersSince: &timestamppb.Timestamp{Seconds: 7}}})
	if len(stale) != 1 || stale[0].DiffersSince.GetSeconds() != 7 || stale[0].Sha256 != nil {
		t.Errorf("got %v, want the stale copy with its time and without its sum", stale)
	}
}
