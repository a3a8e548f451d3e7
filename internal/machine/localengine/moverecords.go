package localengine

import (
	"context"
	"log/slog"
	"path/filepath"

	"skep/api/skep"
	"skep/internal/volumes/inventory"
	"skep/vfs"
)

// moveRecords writes the stamps for moved folders and services, and returns their records. They are in the engine's data
// directory dataDir, because leaving a swarm and restoring one both reset the state of swarmd.
func (d *Disk) moveRecords(ctx context.Context, dataDir string, stamps []*skep.VolumeStamp) []*skep.ReportedVolume {
	if !filepath.IsAbs(dataDir) {
		return nil
	}
	d.Engine.stamping.Lock()
	records, err := inventory.UpdateMoveRecords(vfs.OS(), dataDir, stamps)
	d.Engine.stamping.Unlock()
	if err != nil { // a move that waits for its marks reports that
		d.Log.DebugContext(ctx, "failed to update the records of moves", slog.Any("error", err))
	}
	var folders []string
	for _, r := range records {
		if filepath.IsAbs(r.Name) {
			folders = append(folders, r.Name)
		}
	}
	resolved := d.resolver.resolve(ctx, folders)
	for _, r := range records {
		r.Present = resolved[r.Name] != ""
	}
	return records
}
