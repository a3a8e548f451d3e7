package inventorynode

import (
	"context"
	"log/slog"
	"path/filepath"

	"skep/api/skep"
	"skep/internal/sys/vfs"
)

// moveRecords writes the stamps for moved folders and services, and returns their records. They are in the engine's data
// directory dataDir, because leaving a swarm and restoring one both reset the state of swarmd.
func (r *Reporter) moveRecords(ctx context.Context, dataDir string, stamps []*skep.VolumeStamp) []*skep.ReportedVolume {
	if !filepath.IsAbs(dataDir) {
		return nil
	}
	r.Engine.Stamping.Lock()
	records, err := UpdateMoveRecords(vfs.OS(), dataDir, stamps)
	r.Engine.Stamping.Unlock()
	if err != nil { // a move that waits for its marks reports that
		r.Log.DebugContext(ctx, "failed to update the records of moves", slog.Any("error", err))
	}
	var folders []string
	for _, record := range records {
		if filepath.IsAbs(record.Name) {
			folders = append(folders, record.Name)
		}
	}
	resolved := r.Folders.Resolve(ctx, folders)
	for _, record := range records {
		record.Present = resolved[record.Name] != ""
	}
	return records
}
