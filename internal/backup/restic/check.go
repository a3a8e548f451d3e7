package restic

import (
	"context"
	"fmt"
	"io"
)

// CheckParts is the number of parts into which checks divide the data.
const CheckParts = 8

// Check verifies the structure of the repository, and reads one of the [CheckParts] parts of its data, counted from 0.
func (r Repository) Check(ctx context.Context, part uint32) error {
	_, err := r.output(ctx, "check", "--read-data-subset", fmt.Sprintf("%d/%d", part+1, CheckParts))
	return err
}

// Verify reads all of a snapshot from the storage.
func (r Repository) Verify(ctx context.Context, id string) error {
	r.CacheDir = "" // the cache may have what the storage has lost
	// A dump alone would end without an error at a directory that it cannot read.
	if _, err := r.output(ctx, "stats", "--no-lock", id); err != nil {
		return err
	}
	return r.run(ctx, call{args: []string{"dump", "--no-lock", id, "/"}, stdout: io.Discard})
}
