package movenode

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskfiles"
	"skep/internal/project/keptfiles/keptfilesnode"
	"skep/model"
)

// Mover does a node's part of volume moves. All fields are required.
type Mover struct {
	Engine  *localengine.Engine
	Folders *hostfolders.Tracker
	// Secrets is where the tasks with host settings have their secrets and configs.
	Secrets taskfiles.Dir
}

// Move does this node's part of a volume move. It refuses to judge a folder whose disk is not mounted.
// An error that a retry cannot help has the kind Precondition.
func (m *Mover) Move(
	ctx context.Context, r *skep.NodeMoveRequest, in io.ReadCloser, out io.Writer, progress func(uint64),
) (*skep.NodeMoveReply, error) {
	switch r.GetAction() {
	case skep.NodeMoveRequest_MEASURE_FILES:
		files, err := keptfilesnode.Measure(ctx, m.Engine, r)
		return &skep.NodeMoveReply{ContainerFiles: files}, err
	case skep.NodeMoveRequest_SEND_FILES:
		return &skep.NodeMoveReply{}, keptfilesnode.Send(ctx, m.Engine, m.Secrets, r, out)
	case skep.NodeMoveRequest_RECEIVE_FILES:
		err := keptfilesnode.Receive(ctx, m.Engine, r, in)
		if err != nil && errors.Is(engineFull(err), unix.ENOSPC) {
			return nil, model.Errorf(model.Precondition, "its disk is full: free some space there")
		}
		return &skep.NodeMoveReply{}, err
	}
	folders := slices.Clone(r.GetPaths())
	for _, v := range slices.Concat(r.GetFolders(), r.GetVolumes()) {
		// A folder such as / contains every disk, and is never copied.
		if claims.KindOf(nil, claims.Bind(v.Name)) == claims.Folder && filepath.IsAbs(v.Name) {
			folders = append(folders, v.Name)
		}
	}
	for _, folder := range folders {
		if err := m.Folders.RequireMounted(ctx, folder); err != nil {
			return nil, model.Errorf(model.Precondition, "%s", err.Error())
		}
	}
	return act(ctx, m.Engine, r, in, out, progress)
}
