package keptfilesnode

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/engine/localengine"
	"skep/internal/engine/nodelink"
	"skep/internal/engine/taskfiles"
	"skep/model"
)

// This file takes the files of a container to another machine.

// Measure answers MEASURE_FILES. It returns nil if no container has files that a restart would keep.
func Measure(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest) (*skep.ContainerFiles, error) {
	b := newBatch(ctx, e)
	for _, id := range r.GetTaskIds() {
		c, err := b.find(ctx, id)
		if isUnsupported(err) {
			break
		}
		if err != nil {
			return nil, err
		}
		if c == nil || !c.hasFiles {
			continue
		}
		found, err := changesOf(ctx, c, r.GetMountTargets())
		if err != nil {
			return nil, err
		}
		return found.describe(id), nil
	}
	return nil, nil
}

// Send answers SEND_FILES. secrets is where the tasks with host settings have their secrets and configs.
func Send(ctx context.Context, e *localengine.Engine, secrets taskfiles.Dir, r *skep.NodeMoveRequest, out io.Writer) error {
	taskID, err := taskOf(r)
	if err != nil {
		return err
	}
	b := newBatch(ctx, e)
	c, err := b.find(ctx, taskID)
	if err != nil {
		return err
	}
	if c == nil {
		return model.Errorf(model.Precondition, "its container was removed")
	}
	if err := b.lock(ctx, c); err != nil {
		return err
	}
	found, err := changesOf(ctx, c, r.GetMountTargets())
	if err != nil {
		return err
	}
	// The engine needs the source of every mount, and the secrets of a task are removed when it ends.
	defer func() { _ = secrets.Remove(taskID) }() // only empty files would remain
	for _, m := range c.Mounts {
		if err := secrets.StandIn(taskID, m.Source); err != nil {
			return err
		}
	}
	open := func(ctx context.Context, name string) (io.ReadCloser, error) {
		archive, err := b.docker.CopyFromContainer(ctx, c.ID, client.CopyFromContainerOptions{SourcePath: name})
		return archive.Content, err
	}
	buffered := bufio.NewWriterSize(out, nodelink.MaxChunk)
	if err := found.writeArchive(ctx, open, buffered); err != nil {
		return err
	}
	return buffered.Flush()
}

// Receive answers RECEIVE_FILES. It stores the archive in the staging volume of the move.
func Receive(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest, in io.Reader) error {
	taskID, err := taskOf(r)
	if err != nil {
		return err
	}
	staging, err := e.Docker(ctx).VolumeCreate(ctx, client.VolumeCreateOptions{Name: claims.StagingPrefix + r.GetMoveId()})
	if err != nil {
		return err
	}
	file, err := os.OpenFile(archivePath(staging.Volume.Mountpoint, taskID), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := copyArchive(file, in); err != nil {
		return err
	}
	return errors.Join(file.Sync(), syncParent(file.Name()))
}

func taskOf(r *skep.NodeMoveRequest) (string, error) {
	if len(r.GetTaskIds()) != 1 {
		return "", model.Errorf(model.Invalid, "the request must name one task")
	}
	return r.TaskIds[0], nil
}

func archivePath(mountpoint, taskID string) string {
	return filepath.Join(mountpoint, filepath.Base(taskID)+".tar")
}

// unpack gives a container that has not started the files that a move has brought. A repeat overwrites them.
func (b *batch) unpack(ctx context.Context, h *skep.FileHandOver, heir *taskContainer) error {
	staging, err := b.docker.VolumeInspect(ctx, claims.StagingPrefix+h.GetMoveId(), client.VolumeInspectOptions{})
	if err != nil {
		return fmt.Errorf("find the moved files: %w", err)
	}
	archive, err := os.Open(archivePath(staging.Volume.Mountpoint, h.GetMovedTaskId()))
	if err != nil {
		return fmt.Errorf("find the moved files: %w", err)
	}
	defer archive.Close()
	options := client.CopyToContainerOptions{DestinationPath: "/", Content: archive, AllowOverwriteDirWithFile: true}
	if _, err := b.docker.CopyToContainer(ctx, heir.ID, options); err != nil {
		return fmt.Errorf("unpack the moved files: %w", err)
	}
	if heir.layer == "" {
		return nil
	}
	// The move deletes the archive next, and the mark passes the files on even if this container never starts.
	if err := heir.layer.flush(); err != nil {
		return err
	}
	return heir.layer.mark()
}
