package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/data/anonymous/anonymousnode"
	"skep/internal/data/claims"
	"skep/internal/engine/nodelink"
	"skep/model"
)

// maxFetches limits the restores that read from the repository at once.
const maxFetches = 3

// Engine is the Docker Engine of the node.
type Engine interface {
	Socket() string
	// Docker returns a client for one operation.
	Docker(context.Context) *client.Client
	Task(ctx context.Context, taskID string) (nodelink.Task, error)
	// InspectTask describes the container of a task, even if it has exited.
	InspectTask(ctx context.Context, taskID string) (container.InspectResponse, error)
	// Listening returns the addresses of a running container's listening TCP sockets.
	Listening(container.InspectResponse) ([]string, error)
	// EnsureVolumeID returns the ID of the volume at mountpoint, and gives it one if it has none.
	EnsureVolumeID(mountpoint string) string
}

// Config configures a Runner.
type Config struct {
	// Engine is nil without a paired engine. The Runner can then only probe a repository.
	Engine Engine
	// RequireMounted is required with an Engine. It returns an error of the kind Unavailable if the disk with a folder
	// is not mounted. An exchange or a cleanup is then repeated, because an earlier attempt may have changed that disk.
	RequireMounted func(ctx context.Context, folder string) error
	// Images, if set, is told of each restore.
	Images   ImageRecords
	CacheDir string
	// PauseRecord is the path of the file that records a pause.
	PauseRecord string
	// NoExec refuses backup and load commands.
	NoExec bool
}

// Runner answers the requests for one node.
type Runner struct {
	Config
	fetches *semaphore.Weighted
	// stages lets one request at a time exchange or remove stages. One that the leader has given up may arrive late.
	stages *semaphore.Weighted
	// copies keeps an undo from taking a replaced copy that is being deleted.
	copies *semaphore.Weighted
	// pauses guards the PauseRecord.
	pauses *semaphore.Weighted
}

// New returns a Runner.
func New(cfg Config) *Runner {
	return &Runner{
		Config: cfg, fetches: semaphore.NewWeighted(maxFetches),
		stages: semaphore.NewWeighted(1), copies: semaphore.NewWeighted(1), pauses: semaphore.NewWeighted(1),
	}
}

// Do answers a request. An error that a retry cannot help has the kind Precondition.
func (rn *Runner) Do(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	repository := restic.Repository{BackupRepository: r.GetRepository(), CacheDir: rn.CacheDir}
	if r.GetRepository() != nil {
		if err := restic.Validate(r.Repository); err != nil {
			return nil, model.Errorf(model.Precondition, "%w", err)
		}
	}
	switch {
	case r.GetAction() == skep.NodeBackupRequest_PROBE:
		return rn.probe(ctx, repository, r.Data)
	case rn.Engine == nil:
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	switch r.GetAction() {
	case skep.NodeBackupRequest_SAVE:
		return &skep.NodeBackupReply{Saved: rn.save(ctx, repository, r)}, ctx.Err()
	case skep.NodeBackupRequest_MEASURE:
		return &skep.NodeBackupReply{Saved: rn.measure(ctx, r.Data)}, nil
	case skep.NodeBackupRequest_FETCH:
		return rn.fetch(ctx, repository, r)
	case skep.NodeBackupRequest_LOAD:
		return rn.load(ctx, repository, r)
	case skep.NodeBackupRequest_DISCARD:
		return rn.discard(ctx, r)
	case skep.NodeBackupRequest_EXCHANGE:
		return rn.alone(ctx, r, rn.exchange)
	case skep.NodeBackupRequest_CLEAN:
		return rn.alone(ctx, r, rn.clean)
	case skep.NodeBackupRequest_UNDO:
		return rn.alone(ctx, r, rn.undo)
	}
	return nil, model.Errorf(model.Unimplemented, "its swarmd does not support this backup operation: upgrade it")
}

// alone answers a request while no other one changes a stage.
func (rn *Runner) alone(
	ctx context.Context, r *skep.NodeBackupRequest, answer func(context.Context, *skep.NodeBackupRequest) (*skep.NodeBackupReply, error),
) (*skep.NodeBackupReply, error) {
	if err := rn.stages.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer rn.stages.Release(1)
	return answer(ctx, r)
}

func (rn *Runner) probe(ctx context.Context, repository restic.Repository, data []*skep.NodeData) (*skep.NodeBackupReply, error) {
	id, err := repository.Probe(ctx)
	if err != nil {
		return nil, model.Errorf(model.Precondition, "%w", err)
	}
	_ = repository.RemoveStaleLocks(ctx) // otherwise they expire
	reply := &skep.NodeBackupReply{RepositoryId: id}
	if rn.Engine != nil && restic.IsFolder(repository.BackupRepository) {
		reply.SameDisk = rn.onDiskOf(ctx, repository.Location, data)
	}
	return reply, nil
}

// onDiskOf names the data that is on the same disk as a folder.
func (rn *Runner) onDiskOf(ctx context.Context, folder string, data []*skep.NodeData) (names []string) {
	sameDisk := func(path string) bool {
		var a, b unix.Stat_t
		return unix.Stat(folder, &a) == nil && unix.Stat(path, &b) == nil && a.Dev == b.Dev
	}
	for _, d := range data {
		if path, err := rn.locate(ctx, d); err == nil && sameDisk(path) {
			names = append(names, d.Name)
		}
	}
	if info, err := rn.Engine.Docker(ctx).Info(ctx, client.InfoOptions{}); len(names) == 0 && err == nil && sameDisk(info.Info.DockerRootDir) {
		return []string{"the engine's volumes"}
	}
	return names
}

// errAbsent means that the node has no such volume or folder.
var errAbsent = errors.New("it does not exist")

// locate returns the path of some data, free of links. It fails for a folder whose disk is not mounted.
func (rn *Runner) locate(ctx context.Context, d *skep.NodeData) (string, error) {
	path := d.Path
	if path != "" {
		if err := rn.RequireMounted(ctx, path); err != nil {
			return "", err
		}
	} else {
		found, err := rn.Engine.Docker(ctx).VolumeInspect(ctx, d.Name, client.VolumeInspectOptions{})
		switch {
		case errdefs.IsNotFound(err):
			return "", errAbsent
		case err != nil:
			return "", fmt.Errorf("its engine failed to find it: %w", err)
		case model.IsDefinedVolume(found.Volume.Driver, found.Volume.Options):
			return "", model.Errorf(model.Precondition, "it has driver options, so its data is elsewhere")
		}
		path = found.Volume.Mountpoint
		if into := anonymousnode.EmptiedInto(path); into != "" {
			return "", model.Errorf(model.Precondition, "%w", &emptiedError{dir: path, into: into})
		}
	}
	resolved, err := filepath.EvalSymlinks(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && d.Path != "":
		return "", errAbsent
	case err != nil:
		return "", model.Errorf(model.Precondition, "%w: run swarmd as root, on the engine's host", err)
	case !filepath.IsAbs(resolved) || resolved == "/":
		return "", model.Errorf(model.Precondition, "it is the whole file system")
	}
	return resolved, nil
}

// writers returns the containers that run, or are paused, and can write to any of the data.
func (rn *Runner) writers(ctx context.Context, data ...*skep.NodeData) ([]container.Summary, error) {
	list, err := rn.Engine.Docker(ctx).ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return nil, fmt.Errorf("its engine failed to list the containers: %w", err)
	}
	writes := func(m container.MountPoint) bool {
		return m.RW && slices.ContainsFunc(data, func(d *skep.NodeData) bool {
			return m.Type == mount.TypeVolume && m.Name == d.Name || m.Type == mount.TypeBind && claims.Within(m.Source, d.Path)
		})
	}
	return slices.DeleteFunc(list.Items, func(c container.Summary) bool { return !slices.ContainsFunc(c.Mounts, writes) }), nil
}

func nameOf(c container.Summary) string {
	if len(c.Names) == 0 {
		return c.ID
	}
	return strings.TrimPrefix(c.Names[0], "/")
}
