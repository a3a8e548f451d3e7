package csi

import (
	"context"
	"time"

	"skep/api"
)

const firstPause, lastPause = 100 * time.Millisecond, 30 * time.Second

// work brings a volume to where it should be, and returns when it is there.
func (s *Volumes) work(ctx context.Context, v *volume) {
	pause := firstPause
	for ctx.Err() == nil {
		wanted, what, leaving, settled := s.next(v)
		if settled {
			return
		}
		var err error
		if leaving {
			if s.cfg.InUse(v.id) {
				await(ctx, v, lastPause) // for Ended
				continue
			}
			if err = s.unmount(ctx, v.id, what); err == nil {
				s.left(v)
			}
		} else if err = s.mount(ctx, wanted); err == nil {
			s.arrived(v, wanted)
		}
		if err == nil {
			pause = firstPause
			continue
		}
		if ctx.Err() == nil {
			s.cfg.Log.Warn("CSI driver call failed, will retry", "volume.id", v.id, "leaving", leaving, "after", pause, "error", err)
			await(ctx, v, pause)
			pause = min(2*pause, lastPause)
		}
	}
}

// await returns after d, or when something about v has changed.
func await(ctx context.Context, v *volume, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-v.look:
	case <-timer.C:
	}
}

// next says what is to be done for v; settled if it is nothing, which ends the looking after it.
func (s *Volumes) next(v *volume) (wanted *api.VolumeAssignment, what record, leaving, settled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	settled = !v.leaving && (v.wanted == nil || v.mounted)
	if settled {
		v.busy = false
	}
	return v.wanted, v.what, v.leaving, settled
}

func (s *Volumes) arrived(v *volume, as *api.VolumeAssignment) {
	s.mu.Lock()
	v.mounted = v.wanted == as && !v.leaving
	s.mu.Unlock()
	s.cfg.Arrived()
}

func (s *Volumes) left(v *volume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.told {
		s.givenUp[v.id] = true
		signal(s.news)
	}
	v.leaving, v.told = false, false
	if v.wanted == nil {
		delete(s.volumes, v.id)
	}
	if len(s.volumes) == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}
