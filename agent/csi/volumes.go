package csi

import (
	"context"
	"encoding/json"
	"errors"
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

// Config is what Volumes is made of. All but Drivers and Dir is required.
type Config struct {
	// Drivers is where storage drivers listen. Empty: the node has no volumes of the cluster.
	Drivers plugin.Dir
	// Dir, absolute, holds a directory for each volume. It is made when there is one.
	Dir string
	// Secret returns a secret that a driver needs.
	Secret func(id string) (*api.Secret, error)
	// InUse reports whether a task of the node has a volume.
	InUse func(volume string) bool
	// Arrived is called when a volume is there: tasks may wait for it.
	Arrived func()
	// Described is called when a driver says something else of the node than before.
	Described func()
	// Spawn runs f until it returns; the context ends with the agent.
	Spawn func(f func(context.Context))
	Log   *slog.Logger
}

// Volumes is the volumes of a node.
type Volumes struct {
	cfg     Config
	drivers drivers

	mu      sync.Mutex
	volumes map[string]*volume
	givenUp map[string]bool
	news    chan struct{}
	closed  bool          // the node has left: it takes no more of them
	empty   chan struct{} // not nil: closed when no volume is left
}

// volume is one of them. The mutex of Volumes guards it.
type volume struct {
	id      string
	wanted  *api.VolumeAssignment // nil: the managers do not want it here
	mounted bool                  // as it is wanted
	leaving bool                  // it is to be unmounted, also if it is wanted again
	told    bool                  // the managers wait to hear that it has left
	what    record                // what its driver calls it
	busy    bool                  // a goroutine looks after it
	look    chan struct{}
}

// record is what is known of a volume that may be mounted, also on disk.
type record struct{ Driver, VolumeID string }

const recordFile = "driver.json"

// New returns the volumes of a node, with what an earlier agent left.
func New(cfg Config) *Volumes {
	s := &Volumes{cfg: cfg, volumes: map[string]*volume{}, givenUp: map[string]bool{}, news: make(chan struct{}, 1)}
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
			err = json.Unmarshal(data, &v.what)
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
		v = &volume{id: id, look: make(chan struct{}, 1)}
		s.volumes[id] = v
	}
	return v
}

// Assign carries out what the managers say of some volumes.
func (s *Volumes) Assign(changes []*api.AssignmentChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.assign(changes)
}

// Replace carries out what the managers say of all volumes. kept are those of tasks that were here before and go on. Any
// other may have been taken from the node and brought back while it heard nothing, and what is mounted of it be dead: that
// goes before the volume is mounted again.
func (s *Volumes) Replace(changes []*api.AssignmentChange, kept map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, v := range s.volumes {
		if !kept[id] {
			v.leave(false)
		}
	}
	named := s.assign(changes)
	for id, v := range s.volumes {
		if !named[id] {
			v.leave(false)
			s.attend(v)
		}
	}
}

// assign returns the IDs of the volumes that the changes are about.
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
		named[v.id], v.what = true, record{a.GetDriver().GetName(), a.GetVolumeId()}
		if change.GetAction() == api.AssignmentChange_REMOVE {
			v.leave(true)
		} else {
			v.told = false // nobody waits to hear that it left before
			delete(s.givenUp, v.id)
			if v.wanted == nil || !proto.Equal(v.wanted, a) {
				v.wanted, v.mounted = a, false
			}
		}
		s.attend(v)
	}
	return named
}

// Leave gives up all volumes and takes no others from now on. It returns when that is done, or ctx ends.
func (s *Volumes) Leave(ctx context.Context) error {
	s.mu.Lock()
	empty := make(chan struct{})
	s.closed, s.empty = true, empty
	for _, v := range s.volumes {
		v.leave(false)
		s.attend(v)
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

// Holding sums up the volumes that the managers want here.
func (s *Volumes) Holding(summer *model.Summer) (sum model.Holding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if v.wanted != nil {
			sum = sum.Plus(summer.Volume(v.wanted))
		}
	}
	return sum
}

func (v *volume) leave(told bool) { v.wanted, v.mounted, v.leaving, v.told = nil, false, true, told }

// attend sees to it that somebody looks after v.
func (s *Volumes) attend(v *volume) {
	if v.busy {
		signal(v.look)
		return
	}
	v.busy = true
	s.cfg.Spawn(func(ctx context.Context) { s.work(ctx, v) })
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Ended tells that a task has ended: volumes may be free.
func (s *Volumes) Ended() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if v.leaving {
			signal(v.look)
		}
	}
}

// Path returns where tasks find a volume. The error is Temporary while it is not there.
func (s *Volumes) Path(id string) (string, error) {
	path := s.place(id).Path()
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.volumes[id]; v == nil || !v.mounted || v.leaving {
		return path, exec.Temporary(fmt.Errorf("volume %s is not on this node yet; see 'swarmctl volume inspect' for the reason", id))
	}
	return path, nil
}

func (s *Volumes) place(id string) plugin.Place { return plugin.Place(filepath.Join(s.cfg.Dir, id)) }

// Describe says what the drivers know of the node.
func (s *Volumes) Describe(ctx context.Context) []*api.NodeCSIInfo {
	infos, err := s.drivers.describe(ctx)
	if err != nil {
		s.cfg.Log.Warn("failed to list CSI drivers", "error", err)
	}
	return infos
}

// Registered begins a session with the managers, who say again what they wait for.
func (s *Volumes) Registered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.givenUp)
}

// News is readable when GivenUp may have something to say.
func (s *Volumes) News() <-chan struct{} { return s.news }

// GivenUp returns the volumes that have left since it was called last, and that the managers wait for.
func (s *Volumes) GivenUp() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids []string
	for id := range s.givenUp {
		ids = append(ids, id)
	}
	clear(s.givenUp)
	return ids
}

// reachable makes the place of a volume. Tasks run as other users if the agent is root: they may pass through the
// node's directory then, in which they can neither list nor read anything.
func (s *Volumes) reachable(at plugin.Place) error {
	const pass = 0o711
	if err := os.MkdirAll(string(at), pass); err != nil || os.Geteuid() != 0 {
		return err
	}
	above := filepath.Dir(s.cfg.Dir)
	if info, err := os.Stat(above); err != nil || info.Mode().Perm() != 0o700 {
		return err
	}
	return os.Chmod(above, pass)
}

// mount brings a volume to its place, on record first.
func (s *Volumes) mount(ctx context.Context, a *api.VolumeAssignment) error {
	secrets := plugin.Secrets{}
	for _, r := range a.GetSecrets() {
		secret, err := s.cfg.Secret(r.GetSecret())
		if err != nil {
			return err
		}
		secrets[r.GetKey()] = string(secret.GetSpec().GetData())
	}
	driver, err := s.cfg.Drivers.Driver(a.GetDriver().GetName())
	if err != nil {
		return err
	}
	defer driver.Close()
	at := s.place(a.GetId())
	if err := s.reachable(at); err != nil {
		return err
	}
	data, err := json.Marshal(record{a.GetDriver().GetName(), a.GetVolumeId()})
	if err != nil {
		return err
	}
	if err := keep(filepath.Join(string(at), recordFile), data); err != nil {
		return err
	}
	return driver.Mount(ctx, a, secrets, at)
}

// keep writes a file that is there whole after a power cut, or as it was: without it nobody knows whose a volume is.
func keep(file string, data []byte) error {
	f, err := os.OpenFile(file+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// unmount takes a volume back, and forgets it when nothing of it is left.
func (s *Volumes) unmount(ctx context.Context, id string, what record) error {
	at := s.place(id)
	if _, err := os.Stat(string(at)); errors.Is(err, os.ErrNotExist) {
		return nil // it never came
	}
	driver, err := s.cfg.Drivers.Driver(what.Driver)
	if err != nil {
		return err
	}
	defer driver.Close()
	if err := driver.Unmount(ctx, what.VolumeID, at); err != nil {
		return err
	}
	for _, left := range []string{recordFile, recordFile + ".new", ""} {
		if err := os.Remove(filepath.Join(string(at), left)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
