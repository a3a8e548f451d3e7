package csi

import (
	"context"
	"time"

	"skep/api"
	"skep/internal/sys/backoff"
	"skep/plugin"
)

// reconcile mounts or unmounts v, with retries, until it matches its assignment.
func (s *Volumes) reconcile(ctx context.Context, v *volume) {
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 30 * time.Second}
	refused := backoff.Backoff{Initial: 10 * time.Second, Max: 5 * time.Minute}
	for ctx.Err() == nil {
		wanted, record, unmounting, settled := s.next(v)
		if settled {
			return
		}
		var err error
		if unmounting {
			if s.cfg.InUse(v.id) {
				await(ctx, v, retry.Max) // Ended wakes this early
				continue
			}
			if err = s.unmount(ctx, v.id, record); err == nil {
				s.markUnmounted(v)
			}
		} else if err = s.mount(ctx, wanted); err == nil {
			s.markMounted(v, wanted)
		}
		if err == nil {
			retry.Reset()
			refused.Reset()
			continue
		}
		if ctx.Err() == nil {
			delay := retry.Next()
			if plugin.IsRefusal(err) {
				delay = refused.Next()
			}
			s.cfg.Log.Warn("CSI driver call failed, will retry", "volume.id", v.id, "leaving", unmounting, "after", delay, "error", err)
			await(ctx, v, delay)
		}
	}
}

// await waits for d or until v changes.
func await(ctx context.Context, v *volume, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-v.wake:
	case <-timer.C:
	}
}

// next returns a snapshot of v. If settled is true, the reconcile goroutine must exit.
func (s *Volumes) next(v *volume) (wanted *api.VolumeAssignment, record record, unmounting, settled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	settled = !v.unmounting && (v.wanted == nil || v.mounted)
	if settled {
		v.busy = false
	}
	return v.wanted, v.record, v.unmounting, settled
}

func (s *Volumes) markMounted(v *volume, as *api.VolumeAssignment) {
	s.mu.Lock()
	v.mounted = v.wanted == as && !v.unmounting
	s.mu.Unlock()
	s.cfg.Arrived()
}

func (s *Volumes) markUnmounted(v *volume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.report {
		s.unreported[v.id] = true
		signal(s.unmounted)
	}
	v.unmounting, v.report = false, false
	if v.wanted == nil {
		delete(s.volumes, v.id)
	}
	if len(s.volumes) == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}
