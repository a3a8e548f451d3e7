package movenode

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/model"
)

func TestMoveRefusesAFolderWithoutItsDisk(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	m := &Mover{Folders: &hostfolders.Tracker{
		EditMountPoints: func(edit func(hostfolders.MountPoints) bool) error {
			edit(hostfolders.MountPoints{disk + "/app": disk})
			return nil
		},
	}}
	_, err := m.Move(t.Context(), &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Paths: []string{disk + "/app/"}}, nil, nil, nil)
	if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "which is not mounted; mount the disk") {
		t.Errorf("got %v", err)
	}
}
