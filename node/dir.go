package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"skep/internal/data/hostfolders"
	"skep/internal/data/inventory/composehistory"
	"skep/internal/data/inventory/imagehistory"
	"skep/internal/machine/diskspace/diskspacenode"
	"skep/internal/machine/pairing/pairingnode"
	"skep/internal/sys/version"
	"skep/internal/sys/vfs"
)

// baseFormat is the format of a state directory that every release opens, such as a worker's. The format of a manager's
// directory is the release to which all managers have been upgraded. swarmd rejects a format above its own release.
const baseFormat = 1

const (
	stateFile    = "state.json"
	lockName     = "lock"
	stateDirHint = "a Skep state directory has a " + stateFile
)

// state is the content of state.json: what a node needs before it can contact a
// manager.
type state struct {
	Format version.Release `json:"format"`
	// Managers are the last known manager addresses, sorted.
	Managers []string `json:"managers"`
	// RaftID is the node's raft member ID, or 0 if it has no raft log. A member that has
	// lost its log must not rejoin under the same ID.
	RaftID uint64 `json:"raft_id,omitempty"`
	// EngineID is the node ID of the paired Docker Engine, if any.
	EngineID string `json:"engine_id,omitempty"`
	// EngineJoinedDrained is set from when swarmd joins the engine until the two are paired.
	EngineJoinedDrained bool `json:"engine_joined_drained,omitempty"`
	// EngineAddr is the last address of the engine that an interface of this machine had.
	EngineAddr string `json:"engine_addr,omitempty"`
	// EngineAddressedStart is the last start of the engine after which this machine has had the engine's addresses.
	EngineAddressedStart time.Time `json:"engine_addressed_start,omitzero"`
	// EngineRepair is what the engine's other containers still need after it has left the swarm.
	EngineRepair pairingnode.PendingRepair `json:"engine_repair,omitzero"`
	// GuessedAddr is the address of the default route that the manager last advertised, if any.
	GuessedAddr netip.Addr `json:"guessed_addr,omitzero"`
	// AdvertisedInterface is the interface that --advertise-addr named in the last session, if any.
	AdvertisedInterface string `json:"advertised_interface,omitempty"`
	// AdvertisedIPv4 is set if the address of that interface was one of IPv4.
	AdvertisedIPv4 bool `json:"advertised_ipv4,omitempty"`
	// TaskImages lists the engine's images that a prune may remove.
	TaskImages diskspacenode.TaskImages `json:"task_images,omitempty"`
	// ComposeFolders lists where the engine's Compose projects have had their data.
	ComposeFolders []composehistory.Folder `json:"compose_folders,omitempty"`
	// SmallComposeVolumes lists their anonymous volumes with little or no data.
	SmallComposeVolumes []composehistory.Folder `json:"small_compose_volumes,omitempty"`
	// ComposeNames has the host names of their containers.
	ComposeNames composehistory.Names `json:"compose_names,omitempty"`
	// ComposePredecessors has the mounts and images of those containers.
	ComposePredecessors []composehistory.Predecessor `json:"compose_predecessors,omitempty"`
	// ImageUses has the images that services have run, and on which data.
	ImageUses imagehistory.Uses `json:"image_uses,omitempty"`
	// MountPoints has the mount point that holds each folder of a task.
	MountPoints hostfolders.MountPoints `json:"mount_points,omitempty"`
	// TemporaryFolders lists the folders below /tmp and /run that deploys have created.
	TemporaryFolders []string `json:"temporary_folders,omitempty"`
	// LoopbackImages lists the images whose running tasks may have loopback ports.
	LoopbackImages []string `json:"loopback_images,omitempty"`
	// Takeover is zero unless the swarm was taken over from Docker.
	Takeover takeoverState `json:"takeover,omitzero"`
}

// stateDir is the state directory of a node. One process at a time owns it.
type stateDir struct {
	fs   vfs.FS
	path string
	lock io.Closer
	// editing serializes read-modify-write cycles on state.json.
	editing sync.Mutex
}

// openStateDir creates or opens a state directory and locks it. It leaves a directory
// with foreign content untouched.
func openStateDir(machine Machine, name string) (*stateDir, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	d := &stateDir{fs: machine.FS, path: name}
	if err := d.check(); err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(d.fs, d.path); err != nil {
		return nil, fmt.Errorf("create the state directory: %w", err)
	}
	if d.lock, err = machine.Lock(d.join(lockName)); err != nil {
		return nil, err
	}
	if _, err := d.load(); errors.Is(err, fs.ErrNotExist) {
		return d, d.save(state{})
	}
	return d, nil
}

// check rejects a directory with foreign content or a newer format.
func (d *stateDir) check() error {
	names, err := d.fs.List(d.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("state directory: %w; give --state-dir a directory that this user may read and write", err)
	}
	own := []string{lockName, stateFile + vfs.NewSuffix}
	if !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(own, name) }) {
		return nil
	}
	s, err := d.load()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is not empty and is not a state directory: %s; give --state-dir an empty or a new directory", d.path, stateDirHint)
	case err != nil:
		return err
	case s.Format > version.Current:
		return fmt.Errorf("state directory %s has format %d, this swarmd reads up to %d: a newer swarmd has upgraded it; "+
			"run that one, or move the directory aside and restore the backup from before the upgrade", d.path, s.Format, version.Current)
	}
	return nil
}

// release unlocks the directory.
func (d *stateDir) release() error { return d.lock.Close() }

func (d *stateDir) join(elem ...string) string {
	return path.Join(append([]string{d.path}, elem...)...)
}

// has reports whether the named file or directory exists.
func (d *stateDir) has(elem ...string) (bool, error) {
	_, err := d.fs.Stat(d.join(elem...))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (d *stateDir) load() (state, error) {
	var s state
	data, err := d.read(stateFile)
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil || s.Format < baseFormat {
		return s, fmt.Errorf("%s is damaged or was not written by swarmd (%s); restore it, or start over with an empty --state-dir", d.join(stateFile), stateDirHint)
	}
	return s, nil
}

// edit applies f to state.json and saves the result if f returns true.
func (d *stateDir) edit(f func(*state) bool) error {
	d.editing.Lock()
	defer d.editing.Unlock()
	s, err := d.load()
	if err != nil || !f(&s) {
		return err
	}
	return d.save(s)
}

// setFormat changes the format of the directory, unless it already has that one.
func (d *stateDir) setFormat(format version.Release) error {
	return d.edit(func(s *state) bool {
		changed := s.Format != format
		s.Format = format
		return changed
	})
}

// save atomically replaces state.json.
func (d *stateDir) save(s state) error {
	s.Format = max(s.Format, baseFormat)
	slices.Sort(s.Managers)
	data, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	return d.write(append(data, '\n'), stateFile)
}

func (d *stateDir) read(elem ...string) ([]byte, error) {
	file, err := d.fs.Open(d.join(elem...))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	return data, errors.Join(err, file.Close())
}

// write replaces a file atomically and durably.
func (d *stateDir) write(data []byte, elem ...string) error {
	return vfs.ReplaceFile(d.fs, d.join(elem...), data)
}

// rename renames a directory, replacing the target. A missing source is not an error.
func (d *stateDir) rename(name, other string) error {
	found, err := d.has(name)
	if err != nil || !found {
		return err
	}
	if err := d.remove(other); err != nil {
		return err
	}
	if err := d.fs.Rename(d.join(name), d.join(other)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.path)
}

// remove durably removes a file or directory tree, if it exists.
func (d *stateDir) remove(elem ...string) error {
	name := d.join(elem...)
	if err := d.fs.RemoveAll(name); err != nil {
		return err
	}
	if err := d.fs.SyncDir(path.Dir(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkNew prevents a node that lost its certificates from starting as a new node.
func (d *stateDir) checkNew() error {
	for _, dir := range []string{raftDir, workerDir} {
		if found, err := d.has(dir); err == nil && found {
			return fmt.Errorf("%s is missing, but %s holds a node's state: restore the certificates from a backup, or start over with an empty --state-dir",
				d.join(certificatesDir), d.join(dir))
		}
	}
	return nil
}

func (d *stateDir) removeSwarmFiles() error {
	for _, name := range []string{raftDir, removedDir, layersDir, workerDir, tasksDir, forcedFile, unpairedFile, imageKeyFile, certificatesDir} {
		if err := d.remove(name); err != nil {
			return fmt.Errorf("remove swarm state: %w", err)
		}
	}
	return nil
}
