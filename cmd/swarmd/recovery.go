package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/access/recoveryfile"
	"skep/internal/backup/restic"
	"skep/internal/backup/withdrawals"
	"skep/internal/images/shipped/layers"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/escape"
	"skep/internal/sys/vfs"
)

// maxRecoveryFile limits a recovery file.
const maxRecoveryFile = 1 << 20

// restoreImages writes the shipped images of a state into a state directory.
type restoreImages func(stateDir string) error

// fetched is a state from a repository, with what its restore needs.
type fetched struct {
	file        recoveryfile.File
	state       io.Reader
	withdrawals *withdrawals.Source
	images      restoreImages
}

// fetchState reads a recovery file, and the swarm's state from its repository.
func fetchState(ctx context.Context, in io.Reader, snapshot string, notes io.Writer) (*fetched, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxRecoveryFile))
	if err != nil {
		return nil, err
	}
	file, err := recoveryfile.Parse(cleantext.Normalize(string(text)))
	if err != nil {
		return nil, err
	}
	if err := restic.Validate(file.Repository); err != nil {
		return nil, err
	}
	repository := restic.Repository{BackupRepository: file.Repository}
	history, incomplete, err := readHistory(ctx, repository)
	if err != nil {
		return nil, fmt.Errorf("open the repository: %s", escape.Line(err.Error()))
	}
	if incomplete {
		fmt.Fprintln(notes, "Warning: a snapshot in the repository is damaged, and is left out. It may have held the latest state.")
	}
	all := history.Snapshots
	chosen, err := chooseState(all, snapshot)
	if err != nil {
		return nil, err
	}
	if snapshot == "" {
		warnOfOtherSwarm(notes, all, chosen)
	}
	var backup bytes.Buffer
	if err := repository.Dump(ctx, chosen.Id, restic.StateFile, &backup); err != nil {
		return nil, errUnreadableState(all, chosen, err)
	}
	return &fetched{
		file: file, state: &backup,
		withdrawals: &withdrawals.Source{History: history, Incomplete: incomplete, Dump: repository.Dump, StateKey: file.StateKey},
		images:      func(stateDir string) error { return fetchImages(ctx, repository, chooseImages(all, chosen), stateDir) },
	}, nil
}

// readHistory returns a repository's history, and whether that lacks a snapshot whose own file is damaged.
func readHistory(ctx context.Context, repository restic.Repository) (_ restic.History, incomplete bool, _ error) {
	repository.OnDamage = func(context.Context, error) { incomplete = true }
	history, err := repository.History(ctx)
	return history, incomplete, err
}

// errUnreadableState names the latest other states of the same swarm, if the repository is damaged.
func errUnreadableState(all []*skep.BackupSnapshot, chosen *skep.BackupSnapshot, cause error) error {
	const maxOffered = 3
	why := "read the swarm's state: " + escape.Line(cause.Error())
	others := slices.DeleteFunc(slices.Clone(all), func(s *skep.BackupSnapshot) bool {
		return s == chosen || s.DataId != chosen.DataId
	})
	if !errors.Is(cause, restic.ErrDamaged) || len(others) == 0 {
		return errors.New(why)
	}
	return askForState(why+"; the state of another run may be intact", others[max(0, len(others)-maxOffered):])
}

// chooseImages returns the images that were saved right after a state, or else the latest before it, or nil.
func chooseImages(all []*skep.BackupSnapshot, state *skep.BackupSnapshot) (chosen *skep.BackupSnapshot) {
	after := false
	for _, s := range all {
		if after = after || s == state; s.DataId == restic.ImagesID(state.DataId) && s.Foreign == state.Foreign {
			if chosen = s; after {
				break
			}
		}
	}
	return chosen
}

func fetchImages(ctx context.Context, from restic.Repository, snapshot *skep.BackupSnapshot, stateDir string) error {
	if snapshot == nil {
		return nil
	}
	r, w := io.Pipe()
	var dumping sync.WaitGroup
	defer dumping.Wait()
	defer func() { _ = r.Close() }() // this fails the writes of a dump that is not read to its end
	dumping.Go(func() { w.CloseWithError(from.Dump(ctx, snapshot.Id, restic.ImagesFile, w)) })
	return layers.Open(vfs.OS(), stateDir).ReadArchive(r)
}

// chooseState returns the state of the run that a prefix selects, or else the latest unless that leaves a choice between swarms.
func chooseState(all []*skep.BackupSnapshot, prefix string) (*skep.BackupSnapshot, error) {
	if prefix != "" {
		return stateOfRun(all, prefix)
	}
	hasOwn := map[string]bool{} // a swarm that has had the repository for a while may have removed them all
	for _, s := range all {
		hasOwn[s.DataId] = hasOwn[s.DataId] || !s.Foreign
	}
	var latest []*skep.BackupSnapshot // of each swarm
	for _, s := range slices.Backward(all) {
		listed := slices.ContainsFunc(latest, func(o *skep.BackupSnapshot) bool { return o.DataId == s.DataId })
		isDefault := !listed && (!s.Foreign || !hasOwn[s.DataId])
		if s.Method == skep.BackupMethod_BACKUP_METHOD_STATE && isDefault {
			latest = append(latest, s)
		}
	}
	switch {
	case len(latest) == 1:
		return latest[0], nil
	case len(latest) == 0:
		return nil, errors.New("the repository has no backup of a swarm's state")
	}
	return nil, askForState("the repository has backups of several swarms", latest)
}

// stateOfRun returns the state from the run that made the snapshot whose ID has a prefix.
func stateOfRun(all []*skep.BackupSnapshot, prefix string) (*skep.BackupSnapshot, error) {
	states := slices.DeleteFunc(slices.Clone(all), func(s *skep.BackupSnapshot) bool { return s.Method != skep.BackupMethod_BACKUP_METHOD_STATE })
	found := slices.DeleteFunc(slices.Clone(all), func(s *skep.BackupSnapshot) bool { return !strings.HasPrefix(s.Id, prefix) })
	if len(found) != 1 {
		return nil, askForState(fmt.Sprintf("%d snapshots have an ID that begins with %.64q", len(found), prefix), states)
	}
	for _, s := range slices.Concat(found, states) {
		if slices.Contains(states, s) && restic.Order(s).Equal(restic.RunOf(all, found[0])) {
			return s, nil
		}
	}
	return nil, askForState("the repository has no state from the run of snapshot "+prefix, states)
}

func askForState(why string, states []*skep.BackupSnapshot) error {
	text := why + "; choose one:"
	for _, s := range states {
		text += fmt.Sprintf("\n  --snapshot %.8s  for swarm %s as of %s", s.Id, escape.Line(s.DataId), s.Time.AsTime().UTC().Format(time.RFC3339))
	}
	return errors.New(text)
}

// warnOfOtherSwarm names the latest state of the chosen one's cluster, if that seems to be from another swarm.
func warnOfOtherSwarm(notes io.Writer, all []*skep.BackupSnapshot, chosen *skep.BackupSnapshot) {
	latest := chosen
	for _, s := range all {
		if s.DataId == chosen.DataId {
			latest = s
		}
	}
	switch {
	case chosen.Foreign:
		fmt.Fprintln(notes, "Warning: this state was saved by another swarm than the one that had the repository last, of which it has none.")
	case latest.Foreign:
		fmt.Fprintf(notes, "Warning: a later state, of %s, was saved by another swarm with this ID, or by a manager of release 0.4.0. "+
			"To use that, restore into an empty directory with --snapshot %.8s.\n", latest.Time.AsTime().UTC().Format(time.RFC3339), latest.Id)
	}
}
