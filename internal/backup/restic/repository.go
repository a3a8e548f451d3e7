package restic

import (
	"context"
	"encoding/json"
	"errors"
	"time"
)

// openTimeout limits the commands that read or write only a few small files.
const openTimeout = 2 * time.Minute

// listTimeout limits the commands that list the snapshots or the files of the repository.
const listTimeout = 5 * openTimeout

// Probe opens the repository and returns its ID. Taking the lock for that shows that it can be written,
// and that locks can be removed.
func (r Repository) Probe(ctx context.Context) (id string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	out, err := r.output(ctx, "cat", "config")
	if err != nil {
		return "", err
	}
	var config struct{ ID string }
	if err := json.Unmarshal(out, &config); err != nil || config.ID == "" {
		return "", errors.New("restic did not print the repository's ID")
	}
	return config.ID, nil
}

// RemoveStaleLocks removes the locks of this machine whose process is gone, and all that have expired.
func (r Repository) RemoveStaleLocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if err := r.run(ctx, call{args: []string{"unlock"}}); !errors.Is(err, errLockVanished) {
		return err
	}
	return nil
}

// Create creates the repository. It fails if there is one.
func (r Repository) Create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	_, err := r.output(ctx, "init")
	return err
}

// Prune deletes the data that no snapshot needs. It rewrites files that are partly in use only if there is room for that.
func (r Repository) Prune(ctx context.Context) error {
	// This also removes the missing files from the index. restic 0.20.0 and earlier would count on those while they
	// rewrite others, and delete the only copy of their data.
	if err := r.deleteUnusedFiles(ctx); err != nil {
		return err
	}
	if _, err := r.output(ctx, "prune", "--quiet"); !errors.Is(err, ErrFull) {
		return err
	}
	return r.deleteUnusedFiles(ctx) // those that the attempt has added
}

func (r Repository) deleteUnusedFiles(ctx context.Context) error {
	_, err := r.output(ctx, "prune", "--quiet", "--max-repack-size", "0")
	return err
}
