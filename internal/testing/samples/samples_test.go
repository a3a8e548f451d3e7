package samples

import (
	"bytes"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/agent"
	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/recoveryfile"
	"skep/internal/backup/restic"
	"skep/internal/backup/statebackup"
	"skep/internal/state"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
	"skep/internal/testing/testhost"
	"skep/node"
	"skep/raft/offline"
	"skep/store"
)

// firstRelease has no command that makes a backup.
const firstRelease = "0.1.0"

func forEach(t *testing.T, releases []string, test func(*testing.T, sample)) {
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			test(t, load(t, release))
		})
	}
}

func TestStoredFormatOfStateDirectories(t *testing.T) {
	t.Parallel()
	forEach(t, releases(t), func(t *testing.T, s sample) {
		disk := s.disk(t)
		objects := readRaft(t, disk, s.unlockKey)
		compare(t, objects, s.objects, stored)
		checkConfidential(t, objects)

		startManager(t, s, disk)
	})
}

func TestStoredFormatOfBackupFiles(t *testing.T) {
	t.Parallel()
	withBackup := slices.DeleteFunc(releases(t), func(release string) bool { return release == firstRelease })
	forEach(t, withBackup, func(t *testing.T, s sample) {
		checkBackup(t, s, s.files["swarm.backup"], s.text("backup.key"))
	})
}

func TestStoredFormatOfAgentDatabases(t *testing.T) {
	t.Parallel()
	forEach(t, releases(t), func(t *testing.T, s sample) {
		dir := t.TempDir()
		s.extract(t, "state/worker", vfs.OS(), dir)
		db := must(agent.OpenBolt(filepath.Join(dir, "tasks.db")))(t)
		defer db.Close()
		records := map[string]agent.Record{}
		for _, record := range must(db.Load())(t) {
			records[record.ID] = record
		}
		for _, task := range s.objects.Tasks {
			if task.Status.State != api.TaskState_RUNNING {
				continue
			}
			record := records[task.Id]
			if !proto.Equal(record.Task.GetSpec(), task.Spec) || record.Status.GetState() != api.TaskState_RUNNING {
				t.Errorf("got the record %v, want that of %v", record, task)
			}
		}
	})
}

func TestStoredFormatOfTheRepository(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("restic"); err != nil {
		testhost.Lacks(t, "restic")
	}
	s, ctx := load(t, "0.4.0"), t.Context()
	recovery := must(recoveryfile.Parse(s.text("recovery.env")))(t)
	repository := restic.Repository{BackupRepository: recovery.Repository}
	repository.Location = t.TempDir()
	s.extract(t, "repository", vfs.OS(), repository.Location)

	history := must(repository.History(ctx))(t)
	if len(history.Snapshots) != 1 || history.Snapshots[0].Method != skep.BackupMethod_BACKUP_METHOD_STATE {
		t.Fatalf("got the snapshots %v, want one of the swarm's state", history.Snapshots)
	}
	var file bytes.Buffer
	check(t, repository.Dump(ctx, history.Snapshots[0].Id, restic.StateFile, &file))
	// The run stored its results after it had saved the state.
	s.objects.Resources = slices.DeleteFunc(s.objects.Resources, func(r *api.Resource) bool {
		return isAuditEntry(r) || r.Kind == state.BackupPlanKind || r.Kind == state.DataBackupKind
	})
	checkBackup(t, s, file.Bytes(), recovery.StateKey)
}

func isAuditEntry(r *api.Resource) bool { return strings.HasPrefix(r.Kind, state.AuditKind) }

// checkBackup compares the objects in a backup file, restores it, and starts a manager from the result.
func checkBackup(t *testing.T, s sample, file []byte, key string) {
	t.Helper()
	objects := must(statebackup.Read(t.Context(), bytes.NewReader(file), key, s.made))(t).State.Export()
	compare(t, objects, s.objects, stored)
	checkConfidential(t, objects)

	disk := vfs.NewMem()
	restored := must(node.Restore(t.Context(), node.Config{
		StateDir: testcluster.StateDir,
		Now:      func() time.Time { return s.made },
		Machine:  node.Machine{FS: disk, Lock: func(string) (io.Closer, error) { return io.NopCloser(nil), nil }},
	}, bytes.NewReader(file), key))(t)
	s.unlockKey = restored.UnlockKey
	startManager(t, s, disk)
}

// readRaft returns the objects in a state directory: those of the snapshot, with the later entries of the log applied.
func readRaft(t *testing.T, disk vfs.FS, unlockKey ca.UnlockKey) *api.StoreSnapshot {
	t.Helper()
	files := ca.NewFiles(disk, testcluster.StateDir+"/certificates")
	if !unlockKey.IsZero() {
		check(t, files.Unlock(unlockKey.Bytes()))
	}
	keys := must(files.RaftKeys())(t)
	dir := offline.Open(disk, testcluster.StateDir+"/raft", *keys.Write(), keys.Read()...)
	snapshots := must(dir.Snapshots())(t)
	if len(snapshots) == 0 {
		t.Fatal("the sample has no snapshot")
	}
	meta, snapshot, err := dir.Snapshot(snapshots[0])
	check(t, err)
	var encoded bytes.Buffer
	must(snapshot.WriteTo(&encoded))(t)
	objects := store.New(store.Config{})
	check(t, objects.Restore(&encoded))

	var later []store.Entry
	for _, e := range must(dir.Log())(t).Entries {
		isTransaction := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
		if isTransaction && e.GetIndex() > meta.Index {
			later = append(later, store.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()})
		}
	}
	if len(later) == 0 {
		t.Fatal("the sample has no log entries after its snapshot")
	}
	check(t, objects.Apply(later...))
	return objects.Read().Export()
}

// startManager runs a manager on disk, at the time of the sample and without its other machines. The manager must keep
// the objects, and admit a new worker with the old token, which needs the key of the CA and a log that it can write.
func startManager(t *testing.T, s sample, disk *vfs.Mem) {
	t.Helper()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.NoChecks() // the services cannot converge without their plugin and nodes
		c.Wait(time.Until(s.made))
		m := c.Add("m1")
		m.Disk = disk
		m.Config.UnlockKey = s.unlockKey
		m.Restart()
		c.AwaitLeader()
		c.JoinWorker("new")
		c.Wait(10 * time.Second)

		t := c.T()
		objects := must(List(t.Context(), m.Client().Control, s.objects.Extensions[0].Id))(t)
		compare(t, objects, s.objects, declared)
	})
}

// declared leaves out what a running manager updates, now that the other machines and its tasks are gone.
func declared(o store.Object) proto.Message {
	switch o := o.(type) {
	case *api.Cluster:
		return &api.Cluster{Spec: o.Spec, RootCa: o.RootCa}
	case *api.Node:
		return &api.Node{Role: o.Role, Certificate: o.Certificate}
	case *api.Task:
		return &api.Task{Spec: o.Spec, ServiceId: o.ServiceId, Slot: o.Slot}
	case *api.Volume:
		return &api.Volume{Spec: o.Spec, VolumeInfo: o.VolumeInfo}
	case *api.Resource:
		// A restore suspends the backups, and a receiver's record has what it was told. The leader records its own release.
		if o.Kind == state.BackupPlanKind || o.Kind == state.ReceiverKind || o.Kind == state.ReleaseKind {
			return o.Annotations
		}
	}
	return stored(o)
}
