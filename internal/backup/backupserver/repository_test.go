package backupserver_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/restic"
)

// repository holds the snapshots of the fake repository. Two fixtures may share it.
type repository struct {
	mu        sync.Mutex
	made      int
	snapshots []*skep.BackupSnapshot
	manifests []restic.Manifest
	access    []restic.AccessSnapshot
	// files holds the access records, by ID.
	files map[string][]byte
	// listed is the data in the latest manifest.
	listed []*skep.DataBackup
}

func (r *repository) newID() string {
	r.made++
	return fmt.Sprintf("%08d", r.made)
}

// add stores a whole snapshot, and an unfinished one as a live pass leaves it.
func (r *repository) add(of restic.Subject, method skep.BackupMethod, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, method := range []skep.BackupMethod{skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED, method} {
		r.snapshots = append(r.snapshots, &skep.BackupSnapshot{
			Id: r.newID(), Time: timestamppb.New(at), DataId: of.DataID, Name: of.Name, Hostname: of.Hostname, Method: method, Mark: of.Mark,
		})
	}
}

func (r *repository) history() restic.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	var snapshots []*skep.BackupSnapshot
	for _, s := range r.snapshots {
		snapshots = append(snapshots, proto.CloneOf(s))
	}
	h := restic.NewHistory(snapshots, r.manifests)
	h.Access = slices.Clone(r.access)
	return h
}

// series returns the whole snapshots of some data, oldest first.
func (r *repository) series(dataID string) []*skep.BackupSnapshot {
	return slices.DeleteFunc(r.history().Snapshots, func(s *skep.BackupSnapshot) bool { return s.DataId != dataID })
}

// node is how the nodes of a fixture save data.
type node struct {
	// released means that they run release 0.4.0, which ignores the mark.
	released bool
	// skew is added to their clocks.
	skew time.Duration
	size uint64
}

func (f *fixture) setNodes(n node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes = n
}

// store adds the snapshots of a request that has succeeded, and completes the reply.
func (f *fixture) store(r *skep.NodeBackupRequest, reply *skep.NodeBackupReply) {
	f.mu.Lock()
	n := f.nodes
	f.mu.Unlock()
	for i, d := range r.Data {
		of := restic.Subject{DataID: d.Id, Name: d.Name, Hostname: r.Hostname, Mark: r.Mark}
		if n.released {
			of.Mark = nil
		}
		if result := reply.Saved[i]; result.Error == "" && f.fault("store "+d.Name) == nil {
			f.repository.add(of, result.Method, time.Now().Add(n.skew))
			result.SizeBytes = n.size
		}
	}
}

func (f *fixture) SaveStream(context.Context, restic.Subject, string, func(context.Context, io.Writer) error) (restic.Saved, error) {
	return restic.Saved{}, errors.New("the fixture has no shipped images")
}

func (f *fixture) SaveState(ctx context.Context, of restic.Subject, _ func(io.Writer) error) (uint64, error) {
	f.starts.Add(1)
	err := f.step(ctx, "state")
	if err == nil {
		f.repository.add(of, skep.BackupMethod_BACKUP_METHOD_STATE, time.Now())
	}
	return 0, err
}

func (f *fixture) History(context.Context) (restic.History, error) {
	f.starts.Add(1)
	return f.repository.history(), f.fault("list")
}

func (f *fixture) WriteManifest(_ context.Context, m restic.Manifest, data []*skep.DataBackup) error {
	f.starts.Add(1)
	if err := f.fault("manifest"); err != nil {
		return err
	}
	r := f.repository
	r.mu.Lock()
	defer r.mu.Unlock()
	m.ID = r.newID()
	r.manifests, r.listed = append(r.manifests, m), data
	return f.fault("reply to manifest")
}

// SaveAccess takes a second.
func (f *fixture) SaveAccess(_ context.Context, a restic.AccessSnapshot, write func(io.Writer) error) error {
	var file bytes.Buffer
	if err := write(&file); err != nil {
		return err
	}
	<-time.After(time.Second)
	if err := f.fault("access"); err != nil {
		return err
	}
	r := f.repository
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files == nil {
		r.files = map[string][]byte{}
	}
	a.ID = r.newID()
	r.access, r.files[a.ID] = append(r.access, a), file.Bytes()
	return nil
}

func (r *repository) dump(_ context.Context, id, _ string, w io.Writer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := w.Write(r.files[id])
	return err
}

func (f *fixture) ReadManifest(context.Context, string) (*skep.BackupManifest, error) {
	f.repository.mu.Lock()
	defer f.repository.mu.Unlock()
	return &skep.BackupManifest{Data: f.repository.listed}, nil
}

// Forget is a step that names the data of which it removes snapshots.
func (f *fixture) Forget(ctx context.Context, ids []string) error {
	f.starts.Add(1)
	r := f.repository
	h := r.history()
	var dataIDs []string
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		if slices.Contains(ids, s.Id) {
			dataIDs = append(dataIDs, s.DataId)
		}
	}
	slices.SortFunc(dataIDs, cmp.Compare)
	if err := f.step(ctx, append([]string{"forget"}, slices.Compact(dataIDs)...)...); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshots = slices.DeleteFunc(r.snapshots, func(s *skep.BackupSnapshot) bool { return slices.Contains(ids, s.Id) })
	r.manifests = slices.DeleteFunc(r.manifests, func(m restic.Manifest) bool { return slices.Contains(ids, m.ID) })
	r.access = slices.DeleteFunc(r.access, func(a restic.AccessSnapshot) bool { return slices.Contains(ids, a.ID) })
	return nil
}
