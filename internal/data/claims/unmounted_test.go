package claims

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

func TestAwaitsDiskReadsUnmountedError(t *testing.T) {
	t.Parallel()
	const storedByRelease13 = "folder /mnt/db is on the disk at /mnt, which is not mounted on node n1; mount the disk, or " +
		"run 'swarmctl volume confirm /mnt/db --node n1' to use the folder as it is"
	s := store.NewLocal(store.Config{}).Read()
	written := UnmountedError(s, &api.Node{Id: "n1"}, &skep.UnmountedFolder{Path: "/mnt/db", MountPoint: "/mnt"})
	for _, text := range []string{written, storedByRelease13} {
		task := &api.Task{DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_ASSIGNED, Err: text}}
		reason, remedy := AwaitedDisk(task)
		if !AwaitsDisk(task) || reason+"; "+remedy != text || !strings.Contains(remedy, "volume confirm") {
			t.Errorf("%q: got %t, %q and %q", text, AwaitsDisk(task), reason, remedy)
		}
	}
}
