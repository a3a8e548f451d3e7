package node

import (
	"context"
	"log/slog"
	"sync"

	"skep/internal/backup/backupnode"
	"skep/internal/backup/restic"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/move/movenode"
)

// backupEngine implements backupnode.Engine.
type backupEngine struct {
	*localengine.Engine
	*taskcontainer.Finder
}

// EnsureVolumeID implements backupnode.Engine.
func (e backupEngine) EnsureVolumeID(mountpoint string) string {
	return movenode.EnsureVolumeID(e.Engine, mountpoint)
}

// startBackupRunner also ends a pause that a killed swarmd has left. That waits for neither a manager nor an unlock key.
func (n *node) startBackupRunner(ctx context.Context) (stop func()) {
	cfg := backupnode.Config{CacheDir: n.dir.join(restic.CacheName), PauseRecord: n.dir.join(backupnode.PauseRecordName), NoExec: n.cfg.NoExec}
	if n.engine == nil {
		n.backups = backupnode.New(cfg)
		return func() {}
	}
	cfg.Engine = backupEngine{n.engine, n.parts.tasks}
	cfg.RequireMounted = n.parts.folders.RequireMounted
	cfg.Images = n.parts.images
	n.backups = backupnode.New(cfg)
	ctx, cancel := context.WithCancel(ctx)
	var resuming sync.WaitGroup
	resuming.Go(func() {
		if err := n.backups.EndPause(ctx); err != nil && ctx.Err() == nil {
			n.cfg.Log.ErrorContext(ctx, "failed to resume the containers that an interrupted backup has paused", slog.Any("error", err))
		}
	})
	return func() { cancel(); resuming.Wait() }
}

// pausedByBackup implements inventorynode.Reporter.PausedByBackup.
func (d *stateDir) pausedByBackup() []string {
	return backupnode.RecordedPause(d.join(backupnode.PauseRecordName))
}
