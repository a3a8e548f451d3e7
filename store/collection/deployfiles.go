package collection

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

const pieceBytes = 1 << 20

// PutDeployFiles stores the stack of a deploy, with one transaction for each piece, and sets the number of its pieces.
func PutDeployFiles(ctx context.Context, to *store.Store, d *skep.StackDeploy, parts []*skep.StackPart) error {
	data, err := proto.Marshal(&skep.DeployFiles{Parts: parts})
	if err != nil {
		return err
	}
	d.Pieces = 0
	for piece := range slices.Chunk(data, pieceBytes) {
		stored, err := state.DeployPieceResource(state.DeployPieceID(d, d.Pieces), piece)
		if err == nil {
			err = to.Update(ctx, func(tx *store.Tx) error { return Put(tx, stored) })
		}
		if err != nil {
			return err
		}
		d.Pieces++
	}
	return nil
}

// DeployFiles returns the stack of a deploy that has not ended. It has at least one part.
func DeployFiles(s *store.Snapshot, d *skep.StackDeploy) ([]*skep.StackPart, error) {
	var data []byte
	for i := range d.Pieces {
		stored, _ := s.Resources.Get(state.DeployPieceID(d, i))
		piece, _ := state.DeployPieceOf(stored)
		data = append(data, piece...)
	}
	files := &skep.DeployFiles{}
	if err := proto.Unmarshal(data, files); err != nil || len(files.Parts) == 0 {
		return nil, fmt.Errorf("the stored files of a deploy of stack %.80q are damaged", d.Stack)
	}
	return files.Parts, nil
}
