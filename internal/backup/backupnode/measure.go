package backupnode

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"skep/api/skep"
)

// measureTimeout limits a request to measure data, which may be a media library.
const measureTimeout = 5 * time.Second

// measure returns the size and the number of files of the data that it can read in time.
func (rn *Runner) measure(ctx context.Context, data []*skep.NodeData) (measured []*skep.DataBackup) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	results := make(chan *skep.DataBackup, len(data))
	for _, d := range data {
		go func() { results <- rn.measureOne(ctx, d) }() // a network file system may never answer
	}
	for range data {
		select {
		case result := <-results:
			if result != nil {
				measured = append(measured, result)
			}
		case <-ctx.Done():
			return measured
		}
	}
	return measured
}

// measureOne returns nil if it cannot read all of the data.
func (rn *Runner) measureOne(ctx context.Context, d *skep.NodeData) *skep.DataBackup {
	path, err := rn.locate(ctx, d)
	if err != nil {
		return nil
	}
	result := &skep.DataBackup{Id: d.Id, Files: new(uint64)}
	err = filepath.WalkDir(path, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		if info, err := entry.Info(); err == nil { // otherwise it was just deleted
			result.SizeBytes += uint64(info.Size())
			*result.Files++
		}
		return ctx.Err()
	})
	if err != nil {
		return nil
	}
	return result
}
