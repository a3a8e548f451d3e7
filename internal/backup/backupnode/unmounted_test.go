package backupnode

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// engineWithClient has only a client.
type engineWithClient struct {
	Engine
	client *client.Client
}

func (e engineWithClient) Docker(context.Context) *client.Client { return e.client }

func TestNoStepOfARestoreTouchesAFolderWithoutItsDisk(t *testing.T) {
	const restoreID = "k3v9x1qak3v9x1qak3v9x1qa0"
	root := t.TempDir()
	folder := root + "/app"
	write(t, folder+"/file", "stale")
	docker, err := client.New(client.WithHost("unix://" + root + "/sock"))
	must(t, err)
	w := New(Config{Engine: engineWithClient{client: docker}, RequireMounted: func(_ context.Context, path string) error {
		if path != folder {
			return nil
		}
		return model.Errorf(model.Unavailable, "not mounted")
	}})
	data := &skep.NodeData{Name: folder, Path: folder, Snapshot: &skep.BackupSnapshot{Name: folder}}
	for action, want := range map[skep.NodeBackupRequest_Action]model.Kind{
		skep.NodeBackupRequest_FETCH: model.Precondition, skep.NodeBackupRequest_LOAD: model.Precondition,
		skep.NodeBackupRequest_DISCARD: model.Precondition, skep.NodeBackupRequest_EXCHANGE: model.Unavailable,
		skep.NodeBackupRequest_UNDO: model.Unavailable, skep.NodeBackupRequest_CLEAN: model.Unavailable,
	} {
		request := &skep.NodeBackupRequest{Action: action, RestoreId: restoreID, Data: []*skep.NodeData{data}}
		if action == skep.NodeBackupRequest_DISCARD {
			request.Data = []*skep.NodeData{{Name: folder + "." + state.ReplacedSuffix(restoreID)}}
		}
		if _, err := w.Do(t.Context(), request); model.KindOf(err) != want || !strings.Contains(err.Error(), "not mounted") {
			t.Errorf("%v: got %v, want the kind %v", action, err, want)
		}
	}
	if entries, err := os.ReadDir(root); len(entries) != 1 || read(folder+"/file") != "stale" {
		t.Errorf("the root disk has %v: %v", entries, err)
	}
}
