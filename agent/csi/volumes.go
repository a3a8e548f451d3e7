package csi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
	"skep/plugin"
)

// Config configures Volumes. All fields except Drivers and Dir are required.
type Config struct {
	// Drivers holds the sockets of the CSI drivers.
	Drivers plugin.Dir
	// Dir is the absolute path of the per-volume directories. It is created on first use.
	Dir string
	// Secret returns a secret that a driver needs.
	Secret func(id string) (*api.Secret, error)
	// InUse reports whether a task on this node uses the volume.
	InUse func(volume string) bool
	// Arrived is called after a volume has been mounted.
	Arrived func()
	// Described is called when the result of Describe may have changed.
	Described func()
	// Spawn runs f in a goroutine whose context is cancelled when the agent stops.
	Spawn func(f func(context.Context))
	Log   *slog.Logger
}

// Volumes manages the cluster volumes of a node.
type Volumes struct {
	cfg     Config
	drivers drivers

	mu         sync.Mutex
	volumes    map[string]*volume
	unreported map[string]bool
	unmounted  chan struct{}
	closed     bool          // Leave was called; assignments are ignored
	empty      chan struct{} // if not nil, closed when the last volume is gone
}

// volume is the state of one volume, guarded by Volumes.mu.
type volume struct {
	id         string
	wanted     *api.VolumeAssignment // nil if not assigned to this node
	mounted    bool                  // mounted according to wanted
	unmounting bool                  // must be unmounted, even if it has been reassigned since
	report     bool                  // the managers expect a report of the unmount
	record     record
	busy       bool // a reconcile goroutine is running
	wake       chan struct{}
}

// record is stored next to a volume so that a restarted agent can unmount it.
type record struct{ Driver, VolumeID string }

const recordFile = "driver.json"

// New returns a Volumes that includes the volumes a previous agent left in cfg.Dir.
func New(cfg Config) *Volumes {
	s := &Volumes{cfg: cfg, volumes: map[string]*volume{}, unreported: map[string]bool{}, unmounted: make(chan struct{}, 1)}
	s.drivers = drivers{dir: cfg.Drivers, spawn: cfg.Spawn, changed: cfg.Described, known: map[string]*driver{}}
	if cfg.Dir == "" {
		return s
	}
	files, err := filepath.Glob(filepath.Join(cfg.Dir, "*", recordFile))
	if err != nil {
		cfg.Log.Warn("failed to list existing volumes", "error", err)
	}
	for _, file := range files {
		v := s.volume(filepath.Base(filepath.Dir(file)))
		data, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(data, &v.record)
		}
		if err != nil {
			cfg.Log.Warn("failed to read the driver record of a volume", "volume.id", v.id, "error", err)
		}
	}
	return s
}

func (s *Volumes) volume(id string) *volume {
	v := s.volumes[id]
	if v == nil {
		v = &volume{id: id, wake: make(chan struct{}, 1)}
		s.volumes[id] = v
	}
	return v
}

// Assign applies an incremental assignment.
func (s *Volumes) Assign(changes []*api.AssignmentChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.assign(changes)
}

// Replace applies a complete assignment. kept holds the volumes of tasks that keep running. All
// other volumes are unmounted before they are mounted again: they may have been detached and
// reattached while the node was disconnected, which leaves a stale mount.
func (s *Volumes) Replace(changes []*api.AssignmentChange, kept map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, v := range s.volumes {
		if !kept[id] {
			v.unassign(false)
		}
	}
	named := s.assign(changes)
	for id, v := range s.volumes {
		if !named[id] {
			v.unassign(false)
			s.schedule(v)
		}
	}
}

// assign applies changes and returns the IDs of the volumes they mention.
func (s *Volumes) assign(changes []*api.AssignmentChange) map[string]bool {
	named := map[string]bool{}
	if s.closed {
		return named
	}
	for _, change := range changes {
		a := change.GetAssignment().GetVolume()
		if a == nil {
			continue
		}
		if id := a.GetId(); id == "" || id != filepath.Base(id) || !filepath.IsLocal(id) || id == "." {
			s.cfg.Log.Warn("ignoring volume whose ID is not a valid directory name", "volume.id", id)
			continue
		}
		v := s.volume(a.GetId())
		named[v.id], v.record = true, record{a.GetDriver().GetName(), a.GetVolumeId()}
		if change.GetAction() == api.AssignmentChange_REMOVE {
			v.unassign(true)
		} else {
			v.report = false // the earlier removal is superseded
			delete(s.unreported, v.id)
			if v.wanted == nil || !proto.Equal(v.wanted, a) {
				v.wanted, v.mounted = a, false
			}
		}
		s.schedule(v)
	}
	return named
}

// Leave unmounts all volumes and ignores further assignments. It blocks until they are unmounted
// or ctx is done.
func (s *Volumes) Leave(ctx context.Context) error {
	s.mu.Lock()
	empty := make(chan struct{})
	s.closed, s.empty = true, empty
	for _, v := range s.volumes {
		v.unassign(false)
		s.schedule(v)
	}
	left := len(s.volumes)
	s.mu.Unlock()
	if left == 0 {
		return nil
	}
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("volumes are still mounted under %s because their drivers did not unmount them: %w", s.cfg.Dir, context.Cause(ctx))
	}
}

// Digest returns the digest of the assigned volumes.
func (s *Volumes) Digest(hasher *model.AssignmentHasher) (sum model.AssignmentDigest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if v.wanted != nil {
			sum = sum.Plus(hasher.Volume(v.wanted))
		}
	}
	return sum
}

func (v *volume) unassign(report bool) {
	v.wanted, v.mounted, v.unmounting, v.report = nil, false, true, report
}

// schedule starts or wakes the reconcile goroutine of v. The caller holds s.mu.
func (s *Volumes) schedule(v *volume) {
	if v.busy {
		signal(v.wake)
		return
	}
	v.busy = true
	s.cfg.Spawn(func(ctx context.Context) { s.reconcile(ctx, v) })
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Ended signals that a task has stopped, which may allow pending unmounts to proceed.
func (s *Volumes) Ended() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if v.unmounting {
			signal(v.wake)
		}
	}
}

// Path returns the mount path of a volume, with a temporary error if it is not mounted yet.
func (s *Volumes) Path(id string) (string, error) {
	path := s.place(id).Path()
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.volumes[id]; v == nil || !v.mounted || v.unmounting {
		return path, exec.Temporary(fmt.Errorf("volume %s is not on this node yet; see 'swarmctl volume inspect' for the reason", id))
	}
	return path, nil
}

func (s *Volumes) place(id string) plugin.Place { return plugin.Place(filepath.Join(s.cfg.Dir, id)) }

// Describe returns each driver's information about this node.
func (s *Volumes) Describe(ctx context.Context) []*api.NodeCSIInfo {
	infos, err := s.drivers.describe(ctx)
	if err != nil {
		s.cfg.Log.Warn("failed to list CSI drivers", "error", err)
	}
	return infos
}

// Registered drops pending reports at the start of a session. The managers resend the removals
// they are still waiting for.
func (s *Volumes) Registered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.unreported)
}

// UnmountedReady receives a value when TakeUnmounted may have results.
func (s *Volumes) UnmountedReady() <-chan struct{} { return s.unmounted }

// TakeUnmounted returns the volumes unmounted at the managers' request since the last call.
func (s *Volumes) TakeUnmounted() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids []string
	for id := range s.unreported {
		ids = append(ids, id)
	}
	clear(s.unreported)
	return ids
}
