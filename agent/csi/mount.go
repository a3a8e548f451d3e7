package csi

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"skep/api"
	"skep/internal/sys/vfs"
	"skep/plugin"
)

// makeDir creates the directory of a volume. A root agent runs tasks as other users, so it also
// makes the state directory searchable, but not readable, for them.
func (s *Volumes) makeDir(at plugin.Place) error {
	const searchable = 0o711
	if err := os.MkdirAll(string(at), searchable); err != nil || os.Geteuid() != 0 {
		return err
	}
	parent := filepath.Dir(s.cfg.Dir)
	if info, err := os.Stat(parent); err != nil || info.Mode().Perm() != 0o700 {
		return err
	}
	return os.Chmod(parent, searchable)
}

// mount writes the volume's record and then stages and publishes it.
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
	if err := s.makeDir(at); err != nil {
		return err
	}
	data, err := json.Marshal(record{a.GetDriver().GetName(), a.GetVolumeId()})
	if err != nil {
		return err
	}
	if err := vfs.ReplaceFile(vfs.OS(), filepath.Join(string(at), recordFile), data); err != nil {
		return err
	}
	return driver.Mount(ctx, a, secrets, at)
}

// unmount unpublishes and unstages a volume, then removes its directory.
func (s *Volumes) unmount(ctx context.Context, id string, r record) error {
	at := s.place(id)
	if _, err := os.Stat(string(at)); errors.Is(err, os.ErrNotExist) {
		return nil // never mounted
	}
	driver, err := s.cfg.Drivers.Driver(r.Driver)
	if err != nil {
		return err
	}
	defer driver.Close()
	if err := driver.Unmount(ctx, r.VolumeID, at); err != nil {
		return err
	}
	for _, left := range []string{recordFile, recordFile + ".new", ""} {
		if err := os.Remove(filepath.Join(string(at), left)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
