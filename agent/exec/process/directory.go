package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// directory is a task's state directory. Its file names and JSON keys are an on-disk format shared
// with shims started by earlier releases.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

const (
	lockFile       = "lock"
	runFile        = "run.json"
	exitFile       = "exit.json"
	shutdownFile   = "shutdown"
	allocationFile = "holdings.json"
	errorFile      = "parent.err"
	workDir        = "work"
	filesDir       = "files"
	logPrefix      = "log."
)

// runRecord identifies a task's shim and process. Process is zero until it has started.
type runRecord struct {
	// Boot is the kernel's boot ID. A record without one is assumed to be from the current boot.
	Boot    string   `json:"boot,omitempty"`
	Shim    identity `json:"parent"`
	Process identity `json:"process"`
}

// precedes reports whether the record is from a boot other than the given, current one.
func (r runRecord) precedes(boot string) bool { return r.Boot != "" && boot != "" && r.Boot != boot }

// exitRecord describes how a task exited.
type exitRecord struct {
	// Code is the exit code, or 128 + N if the process was killed by signal N.
	Code int       `json:"code"`
	Time time.Time `json:"time"`
	// Cause is optional detail.
	Cause string `json:"cause,omitempty"`
	// Lost means that the shim left no record, so Code is unknown.
	Lost bool `json:"lost,omitempty"`
	// Stopped means that the shim had received a stop request.
	Stopped bool `json:"stopped,omitempty"`
}

// allocation lists the resources that a task holds outside its directory.
type allocation struct {
	// DefaultUser is Config.DefaultUser as of the task's start. It owns the resources below and
	// runs the health probes, unless the spec names a user.
	DefaultUser string `json:"defaultUser,omitempty"`
	// Ports holds the host port numbers, in spec order.
	Ports []uint32 `json:"ports,omitempty"`
	// Files is the directory of secrets and configs.
	Files string `json:"files,omitempty"`
	// Work is the working directory, if it is not in the task's directory.
	Work    string   `json:"work,omitempty"`
	Cgroups []cgroup `json:"cgroups,omitempty"`
}

// write atomically replaces a file with the JSON encoding of value.
func (d directory) write(name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("write %s: %w", d.path(name), err)
	}
	temp := d.path(name + ".new")
	if err := os.WriteFile(temp, data, 0o600); err != nil {
		return err
	}
	return os.Rename(temp, d.path(name))
}

// errDamaged means that a file exists but cannot be decoded.
var errDamaged = errors.New("the file is damaged")

// read decodes a file into value and reports whether it exists. Errors other than errDamaged may
// be transient.
func (d directory) read(name string, value any) (bool, error) {
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := json.Unmarshal(data, value); err != nil {
		return false, fmt.Errorf("read %s: %w: %w", d.path(name), errDamaged, err)
	}
	return true, nil
}
