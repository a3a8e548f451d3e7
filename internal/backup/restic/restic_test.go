package restic

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/testing/testhost"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		testhost.Lacks(t, "root")
	}
}

func newRepository(t *testing.T, dir string) Repository {
	t.Helper()
	if _, err := exec.LookPath("restic"); err != nil {
		testhost.Lacks(t, "restic")
	}
	r := Repository{BackupRepository: &skep.BackupRepository{Location: filepath.Join(dir, "repository"), Password: "a-long-password"}}
	must(t, r.Create(t.Context()))
	return r
}

func saveText(t *testing.T, r Repository, of Subject, text string) (Saved, error) {
	t.Helper()
	return r.SaveStream(t.Context(), of, OutputFile, func(_ context.Context, w io.Writer) error {
		_, err := io.Copy(w, strings.NewReader(text))
		return err
	})
}

// keepLast applies a retention to some data, and returns what is left.
func keepLast(t *testing.T, r Repository, dataID string, n uint32) History {
	t.Helper()
	h, err := r.History(t.Context())
	must(t, err)
	must(t, r.Forget(t.Context(), h.Expired(Retention{SwarmID: "swarm", DataIDs: []string{dataID}, Keep: &skep.BackupRetention{Last: n}, Zone: time.UTC})))
	h, err = r.History(t.Context())
	must(t, err)
	return h
}

func TestOnlyCommittedSnapshotsCountAndRetentionIsPerIdentity(t *testing.T) {
	t.Parallel()
	r, ctx := newRepository(t, t.TempDir()), t.Context()
	actual, empty := Subject{"REAL", "/srv/a,b c%", "old", nil}, Subject{"EMPTY", "/srv/a,b c%", "new", nil}
	var ids []string
	for _, of := range []Subject{actual, actual, empty, empty} {
		saved, err := saveText(t, r, of, of.DataID)
		must(t, err)
		ids = append(ids, saved.ID)
	}
	must(t, r.Commit(ctx, skep.BackupMethod_BACKUP_METHOD_OUTPUT, ids...))
	broken := errors.New("the command failed")
	_, err := r.SaveStream(ctx, empty, OutputFile, func(_ context.Context, w io.Writer) error {
		_, _ = io.WriteString(w, "half")
		return broken
	})
	if !errors.Is(err, broken) {
		t.Errorf("got %v, want the failure of the command", err)
	}
	if r.Commit(ctx, skep.BackupMethod_BACKUP_METHOD_OUTPUT, ids[0]) == nil {
		t.Error("a snapshot that no longer exists was committed")
	}
	h := keepLast(t, r, empty.DataID, 1)
	var got []Subject
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		if got = append(got, Subject{s.DataId, s.Name, s.Hostname, nil}); s.Method != skep.BackupMethod_BACKUP_METHOD_OUTPUT {
			t.Errorf("an unfinished snapshot is left: %v", s)
		}
	}
	if want := []Subject{actual, actual, empty}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	r.Password = "another-password"
	if _, err := r.Probe(ctx); !errors.Is(err, ErrWrongPassword) {
		t.Errorf("got %v, want a wrong password", err)
	}
}

func TestInconsistentSnapshotsPushOutNoGoodOne(t *testing.T) {
	t.Parallel()
	const good, inconsistent = skep.BackupMethod_BACKUP_METHOD_PAUSED, skep.BackupMethod_BACKUP_METHOD_INCONSISTENT
	r, ctx := newRepository(t, t.TempDir()), t.Context()
	for _, method := range []skep.BackupMethod{good, inconsistent, inconsistent, inconsistent, good} {
		saved, err := saveText(t, r, Subject{DataID: "A"}, "text")
		must(t, err)
		must(t, r.Commit(ctx, method, saved.ID))
	}
	var got []skep.BackupMethod
	for _, s := range keepLast(t, r, "A", 2).Snapshots {
		got = append(got, s.Method)
	}
	if want := []skep.BackupMethod{good, inconsistent, inconsistent, good}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFolderComesBackWithTheOwnerAndModeOfItsRoot(t *testing.T) {
	t.Parallel()
	needRoot(t)
	dir, ctx := t.TempDir(), t.Context()
	r, data := newRepository(t, dir), filepath.Join(dir, "-data")
	must(t, errors.Join(os.Mkdir(data, 0o710), os.Chown(data, 70, 71), os.Symlink("/etc", data+"/link")))
	saved, err := r.Save(ctx, Subject{DataID: "A"}, data, "")
	must(t, err)
	must(t, r.Restore(ctx, saved.ID, dir+"/copy"))
	var root unix.Stat_t
	must(t, unix.Stat(dir+"/copy/-data", &root))
	if target, _ := os.Readlink(dir + "/copy/-data/link"); root.Uid != 70 || root.Gid != 71 || root.Mode&0o777 != 0o710 || target != "/etc" {
		t.Errorf("got owner %d:%d, mode %o and link %q", root.Uid, root.Gid, root.Mode, target)
	}
}

func TestConfinedProgramFollowsNoLinkAndWritesNothing(t *testing.T) {
	t.Parallel()
	needRoot(t)
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	must(t, errors.Join(os.Mkdir(data, 0o755), os.WriteFile(dir+"/outside", nil, 0o600), os.Symlink(dir, data+"/link")))
	must(t, onOwnThread(func() error {
		if err := confine(data); err != nil {
			return err
		}
		return exec.CommandContext(t.Context(), "sh", "-c", `cd "$0" && test -L link && ! cat link/outside && ! touch new`, data).Run()
	}))
	must(t, os.WriteFile(data+"/link/outside", nil, 0o600)) // the rest of the process is not confined
}

func TestFullRepositoryFailsTheBackup(t *testing.T) {
	t.Parallel()
	needRoot(t)
	dir := t.TempDir()
	must(t, unix.Mount("none", dir, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	r := newRepository(t, dir)
	noise, err := os.Open("/dev/urandom")
	must(t, err)
	defer noise.Close()
	_, err = r.SaveStream(t.Context(), Subject{DataID: "A"}, OutputFile, func(_ context.Context, w io.Writer) error {
		_, err := io.CopyN(w, noise, 4<<20)
		return err
	})
	if err == nil || !errors.Is(err, ErrFull) && !strings.Contains(err.Error(), "a disk is full") {
		t.Errorf("got %v, want a full disk", err)
	}
}

func TestUnreachableRepositoryIsNotTriedForEver(t *testing.T) {
	const script = `trap 'echo "signal interrupt received, cleaning up" >&2; exit 130' INT
for n in $(seq 1000); do echo "Stat(<config/>) returned error, retrying after $n.5s: Stat: connection refused" >&2; sleep 0.01; done`
	fakeProgram(t, "0.18.1", script)
	_, err := saveText(t, Repository{BackupRepository: &skep.BackupRepository{}}, Subject{}, "dump")
	if want := "restic: unable to open the repository: Stat: connection refused"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestInterruptedProgramLeavesNoLock(t *testing.T) {
	const script = `if [ "$2" = unlock ]; then exec rm lock; fi
: >lock
echo locked
exec sleep 600`
	dir := fakeProgram(t, "0.18.1", script)
	ctx, interrupt := context.WithCancel(t.Context())
	output, stdout := io.Pipe()
	go func() {
		_, _ = output.Read(make([]byte, 100))
		interrupt()
	}()
	err := Repository{BackupRepository: &skep.BackupRepository{}}.run(ctx, call{args: []string{"tag"}, stdout: stdout})
	if _, missing := os.Stat(dir + "/lock"); err == nil || missing == nil {
		t.Errorf("got %v, and the lock is left: %t", err, missing == nil)
	}
}

func TestIncompleteSnapshotIsToldFromVanishedFiles(t *testing.T) {
	const (
		gone14 = `{"message_type":"error","error":{"Op":"lstat","Path":"a","Err":2},"during":"archival","item":"/a"}` + "\n"
		gone18 = `{"message_type":"error","error":{"message":"lstat a: no such file or directory"},"during":"archival","item":"/a"}` + "\n"
		bad14  = `{"message_type":"error","error":{"Op":"read","Path":"b","Err":5},"during":"archival","item":"/b"}` + "\n"
		vague  = `{"message_type":"error","error":{},"during":"archival","item":"/b"}` + "\n"
		ending = "Warning: at least one source file could not be read\n"
	)
	for stderr, want := range map[string]error{
		gone14 + ending: ErrVanished, gone18 + ending: ErrVanished,
		gone14 + bad14 + ending: ErrUnreadable, gone18 + vague + ending: ErrUnreadable, ending: ErrUnreadable,
	} {
		var m messageLog
		_, _ = io.WriteString(&m, stderr)
		if got := m.failure(&skep.BackupRepository{}, exitIncomplete, nil); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", stderr, got, want)
		}
	}
}

func TestMessagesShowNoCredentials(t *testing.T) {
	var m messageLog
	_, _ = io.WriteString(&m, "Fatal: rest:https://me:hush-one@host/x refused hush-hush-two and hush-hush-three\n")
	r := &skep.BackupRepository{Password: "hush-hush-two", Env: map[string]string{"AWS_SECRET_ACCESS_KEY": "hush-hush-three"}}
	if got := m.failure(r, 1, nil).Error(); strings.Contains(got, "hush") || !strings.Contains(got, "refused") {
		t.Errorf("got %q", got)
	}
}

func TestValidate(t *testing.T) {
	for _, c := range []struct{ location, key, variable, refusal string }{
		{"/mnt/backups", "", "", ""},
		{"s3:https://host/bucket", "", "AWS_SESSION_TOKEN", ""},
		{"sftp:me@nas:/srv", "key", "", ""},
		{"sftp://me@[fd00::1]:2222//srv", "key", "", ""},
		{"backups", "", "", "absolute path"},
		{"rclone:remote:x", "", "", "absolute path"},
		{"s3:https://id:secret@host/bucket", "", "", "--env-file"},
		{"sftp:me@nas:/srv", "", "", "needs --ssh-key"},
		{"sftp:-oProxyCommand=x:/srv", "key", "", "write an SFTP"},
		{"sftp://me:password@nas//srv", "key", "", "write an SFTP"},
		{"/mnt/backups", "", "RESTIC_PASSWORD_COMMAND", "remove it"},
		{"/mnt/backups", "", "LD_PRELOAD", "remove it"},
	} {
		r := &skep.BackupRepository{Location: c.location, Password: "p", SshKey: c.key}
		if c.variable != "" {
			r.Env = map[string]string{c.variable: "x"}
		}
		if err := Validate(r); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%v: got %v", c, err)
		}
	}
}
