package backupnode

import (
	"context"
	"time"

	"skep/api/skep"
	"skep/model"
)

// ImageRecords is what a node remembers of the images that have written its data. A deploy starts the same image again.
type ImageRecords interface {
	RecordRestore(ctx context.Context, stack, source string, images []string, savedAt time.Time)
	ForgetRestore(ctx context.Context, source string)
}

// recordImages notes that some data is now that of the images in its snapshots.
func (rn *Runner) recordImages(ctx context.Context, restored []*skep.NodeData) {
	for _, d := range restored {
		if rn.Images == nil || d.Snapshot == nil {
			continue
		}
		stack := d.Labels[model.StackLabel]
		if stacks := d.Snapshot.GetContext().GetStacks(); len(stacks) > 0 {
			stack = stacks[0].Name
		}
		rn.Images.RecordRestore(ctx, stack, d.Name, d.Snapshot.GetContext().GetImages(), d.Snapshot.GetTime().AsTime())
	}
}

// forgetImages notes that a restore was taken back.
func (rn *Runner) forgetImages(ctx context.Context, d *skep.NodeData) {
	if rn.Images != nil {
		rn.Images.ForgetRestore(ctx, d.Name)
	}
}
