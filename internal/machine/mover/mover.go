package mover

import (
	"context"
	"io"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/machine/hostfolders"
	"skep/internal/machine/localengine"
	"skep/internal/volumes/claims"
	"skep/model"
)

// Mover does a node's part of volume moves. All fields are required.
type Mover struct {
	Engine  *localengine.Engine
	Folders *hostfolders.Keeper
}

// Move does this node's part of a volume move. It refuses to judge a folder whose disk is not mounted.
// An error that a retry cannot help has the kind Precondition.
func (m *Mover) Move(
	ctx context.Context, r *skep.NodeMoveRequest, in io.ReadCloser, out io.Writer, progress func(uint64),
) (*skep.NodeMoveReply, error) {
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
