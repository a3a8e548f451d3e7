package datasim

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/backupkey"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/restic"
	"skep/internal/state/pair"
	"skep/store"
)

// This file gives a world the real runs of the backups. Their leader needs a goroutine and timers, so the world is in a
// synctest bubble, and the two take turns. That keeps a simulation deterministic.

// saveTime is how long a snapshot takes. It is no multiple of the intervals at which a run polls, so no two timers tie.
const saveTime = 1300 * time.Millisecond

// backupRuns has the leader of the backups. It stands in for the repository, and for the nodes' side of a run.
type backupRuns struct {
	// Repository is nil. No run in a healthy repository without shipped images calls its other methods.
	backupserver.Repository
	w *shopWorld
	// turn is held by the world, except in rest. The leader reads its clock whenever it wakes up, and so waits for that.
	turn sync.Mutex
	// resign stops the leader.
	resign func()

	made      int
	snapshots []*skep.BackupSnapshot
	manifests []restic.Manifest
}

// newBackupRuns does what 'swarmctl backup init' does.
func newBackupRuns(w *shopWorld) *backupRuns {
	b := &backupRuns{w: w, resign: func() {}}
	b.turn.Lock()
	key, err := backupkey.Generate()
	w.must(err)
	response, err := b.leader().ConfigureBackups(context.Background(), &skep.ConfigureBackupsRequest{Timezone: "UTC", Keys: &skep.BackupKeys{
		Repository: &skep.BackupRepository{Location: "/backups", Password: "secret"}, StatePublicKey: key.Recipient().String(),
	}})
	w.must(err)
	if response.Plan == nil {
		w.Fatalf("the backups are not configured: %v", response.Failures)
	}
	return b
}

// leader returns one that serves requests in the world's turn.
func (b *backupRuns) leader() *backupserver.Leader {
	return &backupserver.Leader{
		Store: b.w.Store, Ask: b.ask, Now: b.w.Now, Log: slog.New(slog.DiscardHandler),
		Open:       func(*skep.BackupRepository) backupserver.Repository { return b },
		Current:    func(context.Context) (*store.Snapshot, error) { return b.w.Store.Read(), nil },
		WriteState: func(io.Writer, string) error { return nil },
	}
}

// lead replaces the leader by one that knows only what is stored.
func (b *backupRuns) lead() {
	b.resign()
	l := b.leader()
	l.Now = func() time.Time {
		b.turn.Lock()
		defer b.turn.Unlock()
		return b.w.Now()
	}
	ctx, cancel := context.WithCancel(b.w.mortal())
	var running sync.WaitGroup
	running.Go(func() { _ = l.Run(ctx) }) // it has no error
	b.resign = func() {
		b.w.dead = true // it stores nothing more
		cancel()
		b.turn.Unlock()
		running.Wait()
		b.turn.Lock()
		b.w.dead = false
	}
}

// rest lets the leader work for some time. It does not move the world's clock.
func (b *backupRuns) rest(d time.Duration) {
	b.turn.Unlock()
	<-time.After(d)
	synctest.Wait()
	b.turn.Lock()
}

func (b *backupRuns) failure() error {
	if b.w.storageFails {
		return errStorage
	}
	return nil
}

func (b *backupRuns) upload(ctx context.Context) error {
	select {
	case <-time.After(saveTime):
		return b.failure()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ask saves what the volumes have at the start of the request.
func (b *backupRuns) ask(ctx context.Context, to pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	m, err := b.w.mover.reach(to)
	if err != nil {
		return nil, err
	}
	r, reply := message.GetBackup(), &skep.NodeBackupReply{RepositoryId: "repository"}
	answer := &skep.NodeMessage{Message: &skep.NodeMessage_Backup{Backup: reply}}
	if r.GetAction() != skep.NodeBackupRequest_SAVE {
		return answer, nil
	}
	var contents []map[int]bool
	for _, d := range r.Data {
		contents = append(contents, maps.Clone(m.volumes[d.Name].writes))
	}
	if err := b.upload(ctx); err != nil {
		return nil, err
	}
	if _, err := b.w.mover.reach(to); err != nil {
		return nil, err
	}
	for i, d := range r.Data {
		const method = skep.BackupMethod_BACKUP_METHOD_PAUSED
		id := b.add(restic.Subject{DataID: d.Id, Name: d.Name, Hostname: r.Hostname, Mark: r.Mark}, method)
		b.w.restorer.contents[id] = contents[i]
		reply.Saved = append(reply.Saved, &skep.DataBackup{Id: d.Id, Method: method})
	}
	return answer, nil
}

func (b *backupRuns) newID() string {
	b.made++
	return fmt.Sprintf("%08d", b.made)
}

func (b *backupRuns) add(of restic.Subject, method skep.BackupMethod) (id string) {
	id = b.newID()
	b.snapshots = append(b.snapshots, &skep.BackupSnapshot{
		Id: id, Time: timestamppb.New(b.w.Now()), DataId: of.DataID, Name: of.Name, Hostname: of.Hostname, Method: method, Mark: of.Mark,
	})
	b.publish()
	return id
}

func (b *backupRuns) history() restic.History {
	var snapshots []*skep.BackupSnapshot
	for _, s := range b.snapshots {
		snapshots = append(snapshots, proto.CloneOf(s))
	}
	return restic.NewHistory(snapshots, b.manifests)
}

// publish shows the repository to the restores.
func (b *backupRuns) publish() { b.w.restorer.snapshots = b.history().Snapshots }

// History implements backupserver.Repository, like the next methods.
func (b *backupRuns) History(context.Context) (restic.History, error) {
	return b.history(), b.failure()
}

func (b *backupRuns) SaveState(ctx context.Context, of restic.Subject, _ func(io.Writer) error) (uint64, error) {
	if err := b.upload(ctx); err != nil {
		return 0, err
	}
	b.add(of, skep.BackupMethod_BACKUP_METHOD_STATE)
	return 0, nil
}

func (b *backupRuns) WriteManifest(ctx context.Context, m restic.Manifest, _ []*skep.DataBackup) error {
	if err := b.upload(ctx); err != nil {
		return err
	}
	m.ID = b.newID()
	b.manifests = append(b.manifests, m)
	b.publish()
	return nil
}

func (b *backupRuns) Forget(_ context.Context, ids []string) error {
	if err := b.failure(); err != nil {
		return err
	}
	b.snapshots = slices.DeleteFunc(b.snapshots, func(s *skep.BackupSnapshot) bool { return slices.Contains(ids, s.Id) })
	b.manifests = slices.DeleteFunc(b.manifests, func(m restic.Manifest) bool { return slices.Contains(ids, m.ID) })
	b.publish()
	return nil
}

func (b *backupRuns) Probe(context.Context) (string, error)       { return "repository", b.failure() }
func (b *backupRuns) ListFiles(context.Context) ([]uint32, error) { return nil, b.failure() }
func (b *backupRuns) ReadBack(context.Context, []uint32) error    { return b.failure() }
func (b *backupRuns) Check(context.Context, uint32) error         { return b.failure() }
func (b *backupRuns) Prune(context.Context) error                 { return b.failure() }
