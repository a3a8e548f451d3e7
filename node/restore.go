package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/featuregate"
	"skep/internal/access/users"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/restore"
	"skep/internal/backup/statebackup"
	"skep/internal/backup/withdrawals"
	"skep/internal/data/claims"
	"skep/internal/health/notify"
	"skep/internal/images/thirdparty"
	"skep/internal/jobs/schedule/scheduleserver"
	"skep/internal/move"
	"skep/internal/service/directstop"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/state/pair"
	"skep/internal/sys/vfs"
	"skep/raft"
	"skep/store"
)

const (
	// unpairedFile exists from a restore until the manager has been paired with an engine. 'swarmctl cluster init' waits for that.
	unpairedFile = "restored-unpaired"
	// newCertificatesDir holds the restored manager's certificates until they replace those of a worker.
	newCertificatesDir = certificatesDir + vfs.NewSuffix
)

// Restored describes the manager that Restore created.
type Restored struct {
	// Created is when the backup was taken.
	Created time.Time
	// Addr is the address that the manager advertised then.
	ClusterID, Hostname, Addr string
	// UnlockKey is needed to start the manager. It is zero without autolock.
	UnlockKey ca.UnlockKey
	// Paired is set if the manager ran with Config.Engine.
	Paired bool
	// Expired is set if the manager must renew its certificate before nodes can connect.
	Expired bool
	// ExternalCA is set if the swarm does not hold its root CA key.
	ExternalCA bool
	// Users describes the users who can connect to the restored swarm, one per line.
	Users string
	// Withdrawn describes the access that the backup gave, and that the restored swarm does not.
	Withdrawn withdrawals.Result
	// OnWorker is set if the directory was that of one of the swarm's workers.
	OnWorker bool
}

// RestoreOptions change the swarm that RestoreWith creates.
type RestoreOptions struct {
	// Drill suspends its scheduled jobs, removes its receivers and rules out backups, because the original swarm still runs.
	Drill bool
	// Repository, if set, replaces the location and the credentials of its backups.
	Repository *skep.BackupRepository
	// Withdrawals, if set, has the withdrawals of access that are later than the backup.
	Withdrawals *withdrawals.Source
}

// Restore creates the state directory of a swarm's only manager from a backup and its secret key.
// It uses StateDir, Machine and Now from cfg. The directory must be empty or missing, or belong to a stopped worker of
// that swarm whose managers do not answer. Nothing is written until the whole backup has been verified.
func Restore(ctx context.Context, cfg Config, file io.Reader, key string) (*Restored, error) {
	return RestoreWith(ctx, cfg, file, key, RestoreOptions{})
}

// RestoreWith is Restore with options.
func RestoreWith(ctx context.Context, cfg Config, file io.Reader, key string, options RestoreOptions) (*Restored, error) {
	now := time.Now()
	if cfg.Now != nil {
		now = cfg.Now()
	}
	name, err := filepath.Abs(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	machine := cfg.Machine.withDefaults(cfg.Log)
	d := &stateDir{fs: machine.FS, path: name}
	worker, err := d.findSurvivor(now)
	if err != nil {
		return nil, err
	}
	b, err := statebackup.Read(ctx, file, key, now)
	if err != nil {
		return nil, err
	}
	if b.State, err = asRestored(ctx, b.State, now, options); err != nil {
		return nil, err
	}
	// This comes second, because the users of that time decide which images count as third-party.
	withdrawn, err := options.withdrawAccess(ctx, b, worker, now)
	if err != nil {
		return nil, fmt.Errorf("apply the later withdrawals of access: %w", err)
	}
	unlockKey, err := ca.UnlockKeyIn(b.Cluster)
	if err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(d.fs, d.path); err != nil {
		return nil, fmt.Errorf("create the state directory: %w", err)
	}
	if d.lock, err = machine.Lock(d.join(lockName)); err != nil {
		return nil, err
	}
	defer d.lock.Close()
	worker, err = d.findSurvivor(now) // another process may have written before the lock
	if err != nil {
		return nil, err
	}
	if worker != nil {
		if err := worker.check(ctx, machine, b, options); err != nil {
			return nil, err
		}
	}
	if err := d.restore(b, unlockKey, worker, options); err != nil {
		return nil, errors.Join(err, d.undoRestore(worker))
	}
	return &Restored{
		Created: b.Created, ClusterID: b.Cluster.GetId(), Hostname: b.Node.GetDescription().GetHostname(), Addr: b.Addr,
		UnlockKey:  unlockKey,
		Paired:     pair.EngineID(b.Node) != "",
		Expired:    now.After(b.Certificate.NotAfter),
		ExternalCA: len(b.Cluster.GetRootCa().GetCaKey()) == 0,
		OnWorker:   worker != nil,
		Users:      strings.Join(users.Admitted(b.State, now), "\n"),
		Withdrawn:  withdrawn,
	}, nil
}

// withdrawAccess takes from the state in b the access that was withdrawn after the backup. worker may be nil.
func (o RestoreOptions) withdrawAccess(ctx context.Context, b *statebackup.Backup, worker *survivor, now time.Time) (withdrawals.Result, error) {
	if o.Withdrawals == nil {
		return withdrawals.Result{}, nil
	}
	fork := store.NewFork(b.State, store.Config{Now: func() time.Time { return now }})
	result, err := o.Withdrawals.Apply(ctx, fork, b.SavedVersion, b.Node.GetId(), worker.machineRecords().EngineID)
	b.State = fork.Read()
	return result, err
}

// asRestored returns the state in a backup as a swarm must start with it. What was in progress then may have ended
// long ago, and the original swarm may still be running.
func asRestored(ctx context.Context, s *store.Snapshot, now time.Time, options RestoreOptions) (*store.Snapshot, error) {
	fork := store.NewFork(s, store.Config{Now: func() time.Time { return now }})
	for _, end := range []func(context.Context, *store.Store) error{deployserver.CloseDeploys, move.Close, restore.Close, backupserver.Suspend, directstop.NoteRestore} {
		if err := end(ctx, fork); err != nil {
			return nil, fmt.Errorf("end the operations that were in progress: %w", err)
		}
	}
	if err := options.apply(ctx, fork); err != nil {
		return nil, fmt.Errorf("set the restored swarm apart from the original: %w", err)
	}
	if err := thirdparty.RecordRestored(ctx, fork, now); err != nil {
		return nil, fmt.Errorf("record the restored images: %w", err)
	}
	s, err := claims.SwarmRestored(fork.Read(), now)
	if err != nil {
		return nil, fmt.Errorf("mark the volume claims as restored: %w", err)
	}
	return s, nil
}

func (o RestoreOptions) apply(ctx context.Context, st *store.Store) error {
	if o.Repository != nil {
		if err := backupserver.UseRepository(ctx, st, o.Repository); err != nil {
			return err
		}
	}
	if err := backupserver.SetDrill(ctx, st, o.Drill); err != nil {
		return err
	}
	if !o.Drill {
		return notify.MarkRestored(ctx, st)
	}
	if err := scheduleserver.SuspendForDrill(ctx, st); err != nil {
		return err
	}
	return notify.RemoveForDrill(ctx, st)
}

// checkEmpty rejects a directory that contains anything but the lock file.
func (d *stateDir) checkEmpty() error {
	names, err := d.fs.List(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state directory: %w", err)
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != lockName }) {
		return fmt.Errorf("%s is not empty: stop swarmd and move the directory aside, or give --state-dir a new directory", d.path)
	}
	return nil
}

// restore writes a manager's state. In a new directory, state.json comes last, so that swarmd rejects the result of an
// interrupted restore. A worker, which may be nil, stays one until its certificates are replaced, so those come last.
func (d *stateDir) restore(b *statebackup.Backup, unlockKey ca.UnlockKey, worker *survivor, options RestoreOptions) error {
	if err := d.removeUnfinishedRestore(); err != nil {
		return err
	}
	var raftKey [ca.RaftKeySize]byte
	if _, err := rand.Read(raftKey[:]); err != nil {
		return err
	}
	member := raft.Config{FS: d.fs, Dir: d.join(raftDir), Key: raftKey, NodeID: b.Node.GetId(), Addr: b.Addr}
	id, err := raft.Seed(member, b.State, b.State.Version(), b.RaftIDs)
	if err != nil {
		return err
	}
	files := ca.NewFiles(d.fs, d.join(newCertificatesDir))
	if err := files.Create(b.Root, b.Certificate, unlockKey); err != nil {
		return err
	}
	if err := files.SetRaftKey(raftKey); err != nil {
		return err
	}
	if !options.Drill { // a drill must not take an engine of the original
		if err := d.write(nil, unpairedFile); err != nil {
			return err
		}
	}
	// The manager list stays empty: the restored manager must not contact its former peers.
	known := worker.machineRecords()
	known.Format = featuregate.RecordedRelease(b.State)
	known.RaftID = id
	known.EngineID = pair.EngineID(b.Node)
	if worker == nil {
		if err := d.rename(newCertificatesDir, certificatesDir); err != nil {
			return err
		}
		return d.save(known)
	}
	if err := d.save(known); err != nil {
		return err
	}
	return d.rename(newCertificatesDir, certificatesDir)
}

func (d *stateDir) removeUnfinishedRestore() error {
	return errors.Join(d.remove(unpairedFile), d.remove(newCertificatesDir), d.remove(raftDir))
}

// undoRestore returns the directory to how it was before a restore that has failed.
func (d *stateDir) undoRestore(worker *survivor) error {
	if worker != nil {
		return errors.Join(d.save(worker.state), d.removeUnfinishedRestore())
	}
	return errors.Join(d.remove(stateFile), d.remove(certificatesDir), d.removeUnfinishedRestore())
}
