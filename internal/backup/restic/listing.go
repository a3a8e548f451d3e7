package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxCommandIDs is the number of snapshots that one command names, well within the kernel's limit on arguments.
const maxCommandIDs = 5000

// unloadableError is the failure of a command at a snapshot whose own file is gone or damaged. restic 0.20 stops there,
// whereas earlier versions go on without that snapshot.
type unloadableError struct {
	// prefix is the start of the snapshot's ID.
	prefix string
	cause  error
}

func (e unloadableError) Error() string { return e.cause.Error() }
func (e unloadableError) Unwrap() error { return e.cause }

// withLoadable runs a command on some snapshots, and repeats it without each one that restic cannot load. It does not
// run the command without IDs, for which restic would take all snapshots.
func withLoadable(ids []string, command func(ids []string) error) error {
	for len(ids) > 0 {
		err := command(ids)
		unloadable, stopped := errors.AsType[unloadableError](err)
		if !stopped {
			return err
		}
		rest := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return strings.HasPrefix(id, unloadable.prefix) })
		if len(rest) == len(ids) {
			return err
		}
		ids = rest
	}
	return nil
}

// listTagged returns the snapshots that have all of some tags, and whose own files are intact.
func (r Repository) listTagged(ctx context.Context, tags ...string) ([]listedSnapshot, error) {
	listed, err := r.list(ctx, "--tag", strings.Join(tags, ","))
	if _, stopped := errors.AsType[unloadableError](err); !stopped {
		return listed, err
	}
	ids, err := r.fileIDs(ctx, "snapshots")
	if err != nil {
		return nil, err
	}
	listed, err = r.listIntact(ctx, ids) // restic does not accept tags together with IDs
	return slices.DeleteFunc(listed, func(l listedSnapshot) bool {
		return slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(l.Tags, tag) })
	}), err
}

// listIntact returns those of some snapshots whose own files are intact.
func (r Repository) listIntact(ctx context.Context, ids []string) ([]listedSnapshot, error) {
	var intact []listedSnapshot
	for batch := range slices.Chunk(ids, maxCommandIDs) {
		var listed []listedSnapshot
		err := withLoadable(batch, func(ids []string) (err error) {
			listed, err = r.list(ctx, ids...)
			return err
		})
		if err != nil {
			return nil, err
		}
		intact = append(intact, listed...)
	}
	return intact, nil
}

func (r Repository) list(ctx context.Context, selection ...string) ([]listedSnapshot, error) {
	out, err := r.output(ctx, append([]string{"snapshots", "--json", "--no-lock"}, selection...)...)
	if err != nil {
		return nil, err
	}
	var listed []listedSnapshot
	if err := json.Unmarshal(out, &listed); err != nil {
		return nil, fmt.Errorf("read restic's list of snapshots: %w", err)
	}
	return listed, nil
}

// fileIDs returns the IDs of the repository's files of one type, without reading them.
func (r Repository) fileIDs(ctx context.Context, fileType string) ([]string, error) {
	out, err := r.output(ctx, "list", "--no-lock", fileType)
	return slices.DeleteFunc(strings.Fields(string(out)), func(word string) bool { return !isID(word) }), err
}

func idsOf(listed []listedSnapshot) (ids []string) {
	for _, l := range listed {
		ids = append(ids, l.ID)
	}
	return ids
}
