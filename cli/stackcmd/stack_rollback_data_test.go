package stackcmd

import (
	"strings"
	"testing"

	"skep/api/skep"
)

func TestWaysOnAfterAFailedExchange(t *testing.T) {
	t.Parallel()
	b := &skep.DataRollback{
		Stack: "shop", Revision: 7, FormerRevision: 8, Outcome: skep.DataRollback_INCOMPLETE,
		Backup: &skep.StackBackup{SnapshotId: "4f2a91c0ffff"}, Except: []string{"/my photos"},
	}
	const again = "swarmctl stack rollback --with-data --to 7 --snapshot 4f2a91c0 --except"
	refused, exchanged := &skep.VolumeRestore{}, &skep.VolumeRestore{Id: "k3v9x1qazz", Restored: true, Staged: true}
	for name, c := range map[string]struct {
		restores []*skep.VolumeRestore
		forward  string
	}{
		"no node has exchanged":   {[]*skep.VolumeRestore{refused}, "swarmctl stack rollback --to 8 shop'."},
		"one node has exchanged":  {[]*skep.VolumeRestore{refused, exchanged}, "swarmctl volume restore --undo k3v9x1qa && swarmctl stack rollback --to 8 shop'."},
		"a node has not answered": {[]*skep.VolumeRestore{{InDoubt: true}, exchanged}, ""},
	} {
		text := stateAfterFailure(b, c.restores)
		if _, forward, _ := strings.Cut(text, "instead, run '"); forward != c.forward || !strings.Contains(text, again) {
			t.Errorf("%s: got %q", name, text)
		}
	}
}

func TestTheWayBackLeadsThroughEveryAttempt(t *testing.T) {
	t.Parallel()
	b := &skep.DataRollback{EarlierRestoreIds: []string{"first", "second"}}
	got := strings.Join(undoCommands(b, []*skep.VolumeRestore{{Id: "third", Restored: true, Staged: true}}), " ")
	if got = strings.ReplaceAll(got, "swarmctl volume restore --undo ", ""); got != "third second first" {
		t.Errorf("undoes %s", got)
	}
}

func TestFilesThatNameTheDeployedImage(t *testing.T) {
	t.Parallel()
	const digest = "@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for inFile, want := range map[string]bool{
		"postgres": true, "docker.io/library/postgres:latest": true, "postgres" + digest: true,
		"postgres:17": false, "postgres" + strings.Replace(digest, "01", "10", 1): false,
	} {
		if got := namesImage(inFile, "postgres:latest"+digest); got != want {
			t.Errorf("%s: got %t", inFile, got)
		}
	}
}
