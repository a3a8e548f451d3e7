package restic

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
)

// holeBytes is the size of the blobs into which restic cuts a long run of zeros.
const holeBytes = 512 << 10

// Size returns the total length of the files in a snapshot.
func (r Repository) Size(ctx context.Context, id string) (uint64, error) {
	return r.stats(ctx, "restore-size", id)
}

// WithoutHoles returns the part of a snapshot's size that takes room on the disk after [Repository.Restore].
func (r Repository) WithoutHoles(ctx context.Context, id string, size uint64) (uint64, error) {
	if !r.restoresHoles(ctx) {
		return size, nil
	}
	holes, zeros := &matchCounter{}, sha256.Sum256(make([]byte, holeBytes))
	args := []string{"find", "--no-lock", "--snapshot", id, "--blob", fmt.Sprintf("%x", zeros)}
	if err := r.run(ctx, call{args: args, stdout: holes, urgent: true}); err != nil {
		return 0, err
	}
	// A hole is found once for each hard link to its file, so the distinct contents are the lower limit.
	distinct, err := r.stats(ctx, "blobs-per-file", id)
	return max(distinct, size-min(size, holes.count*holeBytes)), err
}

// restoresHoles is true since restic 0.15.
func (r Repository) restoresHoles(ctx context.Context) bool {
	help, _ := r.output(ctx, "restore", "--help")
	return strings.Contains(string(help), "--sparse")
}

func (r Repository) stats(ctx context.Context, mode, id string) (uint64, error) {
	out, err := r.output(ctx, "stats", "--json", "--no-lock", "--mode", mode, id)
	if err != nil {
		return 0, err
	}
	var stats struct {
		TotalSize uint64 `json:"total_size"`
	}
	start := max(0, bytes.IndexByte(out, '{')) // restic 0.19.0 prints its progress first
	err = json.Unmarshal(out[start:], &stats)
	return stats.TotalSize, err
}

// matchCounter counts the matches that 'restic find --blob' prints, one for each use of a blob.
type matchCounter struct {
	lineSplitter
	count uint64
}

func (c *matchCounter) Write(p []byte) (int, error) {
	c.split(p, func(line []byte) {
		if strings.HasPrefix(string(line), "Found blob ") {
			c.count++
		}
	})
	return len(p), nil
}
