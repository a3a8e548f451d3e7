package backupserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backupkey"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/coverage"
	"skep/internal/jobs/schedule"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

const (
	day = 24 * time.Hour
	// measuredSize is the size of all data that is not saved.
	measuredSize = 123
)

// fixture is a leader with fake nodes and a fake repository. Its clock starts at midnight.
type fixture struct {
	*backuptest.Swarm
	t          *testing.T
	leader     *backupserver.Leader
	repository *repository
	// stateKey is the secret key of the last configure.
	stateKey string
	// resign stops the leader.
	resign func()
	// probes counts the probes by nodes, which take no time.
	probes atomic.Int32
	// starts counts the times that the leader would start restic in a run, apart from the read-back.
	starts atomic.Int32
	// hurried makes each step take no time, which lets many days pass faster.
	hurried atomic.Bool
	// readsBackSlowly makes the read-back a step.
	readsBackSlowly atomic.Bool

	mu sync.Mutex
	// steps lists what was asked, as in "save data log". Each takes a minute, and then fails if it is in faults.
	steps  []string
	faults map[string]error
	nodes  node
}

func newFixture(t *testing.T, services string) *fixture {
	f := &fixture{Swarm: backuptest.New(t, services), t: t, faults: map[string]error{}, repository: &repository{}}
	f.leader = &backupserver.Leader{
		Current: func(context.Context) (*store.Snapshot, error) { return f.Store.Read(), nil },
		Store:   f.Store, Ask: backupserver.DamageRecorder{Store: f.Store, Log: slog.New(slog.DiscardHandler)}.Watching(f.ask),
		Open:       func(*skep.BackupRepository) backupserver.Repository { return f },
		WriteState: func(io.Writer, string) error { return nil }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		AuthorizeCommand: func(_ context.Context, _ *store.Snapshot, _ *api.Service, t *api.Task) error {
			return f.fault("enter " + t.Id)
		},
	}
	return f
}

// scenario runs a test in fake time, with a leader that has no repository yet.
func scenario(t *testing.T, name, services string, run func(*fixture)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, services)
			f.lead()
			defer func() { f.resign() }()
			run(f)
		})
	})
}

// configured is scenario with backups at 03:00.
func configured(t *testing.T, name, services string, run func(*fixture)) {
	scenario(t, name, services, func(f *fixture) {
		if r := f.configure(); r.Plan == nil {
			f.t.Fatal(r.Failures)
		}
		run(f)
	})
}

func (f *fixture) lead() {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = f.leader.Run(ctx) })
	running.Go(func() { _ = f.leader.NoteWithdrawals(ctx) })
	running.Go(func() { _ = f.leader.WriteWithdrawals(ctx) })
	f.resign = func() { cancel(); running.Wait() }
}

func (f *fixture) configure() *skep.ConfigureBackupsResponse {
	f.t.Helper()
	key, err := backupkey.Generate()
	f.must(err)
	f.stateKey = key.String()
	r, err := f.leader.ConfigureBackups(f.t.Context(), &skep.ConfigureBackupsRequest{Timezone: "UTC", Keys: &skep.BackupKeys{
		Repository: &skep.BackupRepository{Location: "/backups", Password: "secret"}, StatePublicKey: key.Recipient().String(),
	}})
	f.must(err)
	return r
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) control(action skep.ControlBackupsRequest_Action, names ...string) error {
	_, err := f.leader.ControlBackups(f.t.Context(), &skep.ControlBackupsRequest{Action: action, Names: names})
	return err
}

// run starts a run, and lets some time pass.
func (f *fixture) run(wait time.Duration, names ...string) {
	f.t.Helper()
	f.must(f.control(skep.ControlBackupsRequest_RUN, names...))
	f.pass(wait)
}

func (f *fixture) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (f *fixture) plan() *skep.BackupPlan { return coverage.Plan(f.Store.Read()) }

// restore stores the restore of a volume on node a.
func (f *fixture) restore(volume string, phase skep.VolumeRestore_Phase) {
	r := &skep.VolumeRestore{Id: "r", Phase: phase, To: &skep.MoveEndpoint{NodeId: "a"}, Data: []*skep.NodeData{{Name: volume}}}
	f.Do(func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, r) })
}

func (f *fixture) fail(step string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults[step] = err
}

func (f *fixture) fault(step string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.faults[step]
}

// takeSteps returns the steps since the last call.
func (f *fixture) takeSteps() (steps []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	steps, f.steps = f.steps, nil
	return steps
}

func (f *fixture) expectSteps(want ...string) {
	f.t.Helper()
	if got := f.takeSteps(); !slices.Equal(got, want) {
		f.t.Errorf("got the steps %q, want %q", got, want)
	}
}

// expectResult checks that the last run has failed with some text or, if that is empty, has succeeded.
func (f *fixture) expectResult(failure string) {
	f.t.Helper()
	want := skep.JobRun_SUCCEEDED
	if failure != "" {
		want = skep.JobRun_FAILED
	}
	if run := schedule.LastRun(f.plan().Schedule); run.GetResult() != want || !strings.Contains(run.Error, failure) {
		f.t.Errorf("got the run %v, want %v %s", run, want, failure)
	}
}

func (f *fixture) step(ctx context.Context, words ...string) error {
	step := strings.Join(words, " ")
	f.mu.Lock()
	f.steps = append(f.steps, step)
	f.mu.Unlock()
	if f.hurried.Load() {
		return f.fault(step)
	}
	select {
	case <-time.After(time.Minute):
		return f.fault(step)
	case <-ctx.Done():
		return errors.New("restic was killed")
	}
}

func (f *fixture) ask(ctx context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if request := message.GetInspectMounts(); request != nil {
		mounts := &skep.NodeMounts{}
		for _, path := range request.Paths {
			if f.fault("edited "+path) != nil {
				mounts.Edited = append(mounts.Edited, &skep.EditedMount{Path: path})
			}
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: mounts}}, nil
	}
	r, reply := message.GetBackup(), &skep.NodeBackupReply{RepositoryId: "repository"}
	answer := &skep.NodeMessage{Message: &skep.NodeMessage_Backup{Backup: reply}}
	if r.Action == skep.NodeBackupRequest_PROBE {
		f.probes.Add(1)
		if f.fault("mount "+m.Engine.Id) != nil {
			reply.RepositoryId = "another"
		}
		return answer, f.fault("probe " + m.Engine.Id)
	}
	if r.Action == skep.NodeBackupRequest_MEASURE {
		for _, d := range r.Data {
			reply.Saved = append(reply.Saved, &skep.DataBackup{Id: d.Id, SizeBytes: measuredSize})
		}
		return answer, nil
	}
	words := []string{"save"}
	for _, d := range r.Data {
		result := &skep.DataBackup{Id: d.Id, Method: skep.BackupMethod_BACKUP_METHOD_PAUSED}
		if err := f.fault("read " + d.Name); err != nil {
			result.Error = err.Error()
		}
		if err := f.fault("joint pause"); err != nil && len(r.Data) > 1 {
			result.Error, result.Method = err.Error(), skep.BackupMethod_BACKUP_METHOD_INCONSISTENT
		}
		words, reply.Saved = append(words, d.Name), append(reply.Saved, result)
	}
	err := f.step(ctx, words...)
	if err == nil {
		f.store(r, reply)
	}
	return answer, err
}

func (f *fixture) Probe(context.Context) (string, error) { return "repository", f.fault("probe") }

func (f *fixture) Create(context.Context) error { f.fail("probe", nil); return nil }

func (f *fixture) Commit(context.Context, skep.BackupMethod, ...string) error {
	f.starts.Add(1)
	return f.fault("commit")
}

func (f *fixture) Check(ctx context.Context, part uint32) error {
	if err := f.step(ctx, "check"); err != nil {
		return err
	}
	return f.fault(fmt.Sprint("part ", part))
}

func (f *fixture) Verify(ctx context.Context, _ string) error { return f.step(ctx, "verify") }

func (f *fixture) Prune(ctx context.Context) error { return f.step(ctx, "prune") }
