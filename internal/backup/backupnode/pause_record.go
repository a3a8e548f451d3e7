package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// PauseRecordName is the file in the state directory of swarmd that lists the containers which a backup has paused.
const PauseRecordName = "backup-pause"

// RecordedPause returns the IDs of the containers in the record at path. It is there for the whole of a pause.
func RecordedPause(path string) []string {
	ids, _ := os.ReadFile(path) // there is none between pauses
	return strings.Fields(string(ids))
}

// recordedPause is like pause, and first lists the containers in a file. The process that ends the pause may be killed
// together with swarmd.
func (rn *Runner) recordedPause(ctx context.Context, ids []string, limit time.Duration) (activePause, error) {
	if len(ids) == 0 {
		return activePause{ctx, func() (time.Duration, error) { return 0, nil }}, nil
	}
	if err := rn.pauses.Acquire(ctx, 1); err != nil {
		return activePause{}, err
	}
	// It need not reach the disk, since no container is paused after a reboot.
	if err := os.WriteFile(rn.PauseRecord, []byte(strings.Join(ids, "\n")), 0o600); err != nil {
		rn.pauses.Release(1)
		return activePause{}, fmt.Errorf("record the pause: %w", err)
	}
	h, err := pause(ctx, rn.Engine.Socket(), ids, limit)
	if err != nil {
		defer rn.pauses.Release(1)
		return activePause{}, errors.Join(err, rn.resumeRecorded(context.WithoutCancel(ctx)))
	}
	return activePause{h.ctx, func() (time.Duration, error) {
		defer rn.pauses.Release(1)
		took, err := h.release()
		if err == nil || errors.Is(err, errPauseExpired) {
			return took, errors.Join(err, os.Remove(rn.PauseRecord))
		}
		return took, errors.Join(err, rn.resumeRecorded(context.WithoutCancel(ctx)))
	}}, nil
}

// EndPause resumes the containers that an interrupted backup has left paused. It waits some minutes for the engine.
func (rn *Runner) EndPause(ctx context.Context) error {
	if err := rn.pauses.Acquire(ctx, 1); err != nil {
		return err
	}
	defer rn.pauses.Release(1)
	return rn.resumeRecorded(ctx)
}

// resumeRecorded keeps the record unless every container in it has resumed or is gone.
func (rn *Runner) resumeRecorded(ctx context.Context) error {
	ids, err := os.ReadFile(rn.PauseRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := resumeAll(ctx, rn.Engine.Socket(), strings.Fields(string(ids))); err != nil {
		return err
	}
	return os.Remove(rn.PauseRecord)
}
