package keptfilesnode

import (
	"context"

	"skep/internal/engine/localengine"
)

// Holder returns the task whose container has a replica's files. taskIDs are those of keptfiles.Holders, and not empty.
func Holder(ctx context.Context, e *localengine.Engine, taskIDs []string) (string, error) {
	inDoubt, settled := taskIDs[:len(taskIDs)-1], taskIDs[len(taskIDs)-1]
	b := newBatch(ctx, e)
	for _, id := range inDoubt {
		c, err := b.find(ctx, id)
		if isUnsupported(err) {
			break
		}
		if err != nil {
			return "", err
		}
		if c != nil && c.hasFiles {
			return id, nil
		}
	}
	return settled, nil
}
