package backupnode

import (
	"context"
	"errors"
	"time"

	"skep/api/skep"
	"skep/internal/backup/restic"
)

const (
	// maxRepeats limits the live passes after the first.
	maxRepeats = 4
	// slowUpload is the rate, in bytes per second, that any usable storage is expected to exceed.
	slowUpload = 100_000
)

// backlog is what a live pass has left for the pause.
type backlog struct {
	// changed is the size of the files that have changed since the pass began. The pause uploads at most that much.
	changed uint64
	// uploaded and took describe a repeated pass. The first says nothing about changes, because it saves those of a whole day.
	uploaded uint64
	took     time.Duration
}

// worthAnotherPass reports whether repeating the live pass is likely to shorten a pause that may otherwise reach its limit.
// history has the backlog after each live pass so far.
func worthAnotherPass(history []backlog, limit time.Duration) bool {
	last, repeats := history[len(history)-1], len(history)-1
	small := uint64(slowUpload * limit.Seconds())
	if last.changed <= small || repeats == maxRepeats {
		return false
	}
	if repeats == 0 {
		return true
	}
	// A database changes small parts of large files. Their size stays the same, and only the uploads show the progress.
	if last.uploaded <= small || last.took < limit/4 {
		return false
	}
	previous := history[len(history)-2]
	return repeats == 1 || last.uploaded < previous.uploaded/4*3
}

// catchUp repeats the live pass while that shrinks what the pause must upload.
func catchUp(ctx context.Context, repository restic.Repository, pieces []*piece, limit time.Duration) {
	var history []backlog
	var left backlog
	for {
		var changed []*piece
		for _, p := range pieces {
			if size := changedBytes(ctx, p.path, p.began); size > 0 {
				left.changed += size
				changed = append(changed, p)
			}
		}
		history = append(history, left)
		if !worthAnotherPass(history, limit) {
			return
		}
		var err error
		if left, err = repeatLive(ctx, repository, changed); err != nil {
			return // the earlier snapshots stay, and the pause reports an error that lasts
		}
	}
}

// repeatLive replaces the live snapshots of some pieces, and returns the upload and the time that this has taken.
func repeatLive(ctx context.Context, repository restic.Repository, pieces []*piece) (backlog, error) {
	for _, p := range pieces {
		if err := markChanged(ctx, p.path, p.began); err != nil {
			return backlog{}, err
		}
	}
	// The marks must not count as changes since this pass.
	began := time.Now()
	select {
	case <-time.After(timeResolution):
	case <-ctx.Done():
		return backlog{}, ctx.Err()
	}
	var done backlog
	for _, p := range pieces {
		revealMappedWrites(p.path)
		started := time.Now()
		saved, err := repository.Save(ctx, p.subject, p.path, "")
		if err != nil && !errors.Is(err, restic.ErrVanished) {
			return backlog{}, err
		}
		p.saved, p.began = saved, began
		p.method, p.err = skep.BackupMethod_BACKUP_METHOD_INCONSISTENT, nil
		done.uploaded += saved.AddedBytes
		done.took += time.Since(started)
	}
	return done, nil
}
