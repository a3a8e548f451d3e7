package backupnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/data/anonymous/anonymousnode"
	"skep/internal/state"
	"skep/internal/sys/mounttable"
	"skep/model"
)

// stageOf returns the stage of some data. That of a volume is inside another volume, which puts it on the right file
// system and later holds the replaced data. Unless create is set, a missing one gives errAbsent.
func (rn *Runner) stageOf(ctx context.Context, restoreID string, d *skep.NodeData, create bool) (stage, error) {
	suffix, undoes := state.ReplacedSuffix(restoreID), d.ReplacedCopy != ""
	if d.Path != "" {
		target, err := rn.targetOf(ctx, d)
		parent, base := filepath.Split(target)
		if err == nil && create {
			err = os.MkdirAll(parent, 0o755)
		}
		kept := cmp.Or(d.ReplacedCopy, target+"."+suffix)
		return stage{dir: filepath.Join(parent, "."+base+".skep-"+restoreID), keepAt: kept, keptName: kept, undoes: undoes}, err
	}
	holder := &skep.NodeData{Name: cmp.Or(d.ReplacedCopy, d.Name+"-"+suffix)}
	if create {
		if _, err := rn.Engine.Docker(ctx).VolumeCreate(ctx, client.VolumeCreateOptions{Name: holder.Name}); err != nil {
			return stage{}, err
		}
	}
	dir, err := rn.locate(ctx, holder)
	s := stage{dir: filepath.Join(filepath.Dir(dir), "restore"), keepAt: dir, keptName: holder.Name, undoes: undoes}
	if undoes { // several restores use this holder in turn
		s.dir += "-" + restoreID
	}
	return s, err
}

// targetOf returns where restored data belongs. It creates a missing volume.
func (rn *Runner) targetOf(ctx context.Context, d *skep.NodeData) (string, error) {
	path, err := rn.locateTarget(ctx, d)
	switch {
	case !errors.Is(err, errAbsent):
		return path, err
	case d.Path != "":
		return d.Path, nil
	}
	if _, err := rn.Engine.Docker(ctx).VolumeCreate(ctx, client.VolumeCreateOptions{Name: d.Name, Labels: d.Labels}); err != nil {
		return "", err
	}
	return rn.locate(ctx, d)
}

// toExchange omits the folders that have no backup and that this node has, such as a media library.
func toExchange(data []*skep.NodeData) []*skep.NodeData {
	return slices.DeleteFunc(slices.Clone(data), func(d *skep.NodeData) bool {
		if d.Snapshot != nil || d.Path == "" {
			return false
		}
		_, err := os.Lstat(d.Path)
		return err == nil
	})
}

func (rn *Runner) fetch(ctx context.Context, repository restic.Repository, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	if err := rn.fetches.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer rn.fetches.Release(1)
	reply := &skep.NodeBackupReply{StagedPaths: map[string]string{}}
	for _, d := range toExchange(r.Data) {
		// The leader cannot see folders, and a restore under another name must replace nothing.
		renamed := d.Snapshot != nil && d.Snapshot.Name != d.Name
		if renamed && d.Path != "" && hasData(d.Path) {
			return nil, lasting(ctx, d, errors.New("it exists already: choose another name with --as"))
		}
		s, err := rn.stageOf(ctx, r.RestoreId, d, true)
		if err == nil && !s.verified() {
			err = rn.fill(ctx, repository, s, d)
		}
		if full, lacksRoom := errors.AsType[*noRoomError](err); lacksRoom && r.OfRollback {
			err = full.forRollback(d)
		}
		if err != nil {
			return nil, lasting(ctx, d, err)
		}
		reply.StagedPaths[d.Name] = s.tree()
	}
	return reply, nil
}

// prepare empties a stage, and refuses what would fail in the exchange, after the tasks have stopped. It returns the
// path of the present data, or "".
func (rn *Runner) prepare(ctx context.Context, s stage, d *skep.NodeData) (string, error) {
	target, err := rn.locateTarget(ctx, d)
	if err != nil && !errors.Is(err, errAbsent) {
		return "", err
	}
	mounts, err := mounttable.Read()
	if err != nil {
		return "", err
	}
	return target, s.prepare(mounts, d, target)
}

// locateTarget is like locate, but accepts an image volume that a deploy has emptied. Its directory stays missing until the
// exchange renames the restored data there, so that no task starts without data. An undo would lose its holder's directory.
func (rn *Runner) locateTarget(ctx context.Context, d *skep.NodeData) (string, error) {
	path, err := rn.locate(ctx, d)
	if emptied, isEmptied := errors.AsType[*emptiedError](err); isEmptied && d.ReplacedCopy == "" {
		return emptied.dir, nil
	}
	return path, err
}

// emptiedError says that a deploy has moved dir, the directory of an image volume, to a named volume.
type emptiedError struct{ dir, into string }

func (e *emptiedError) Error() string {
	return fmt.Sprintf("a deploy has moved its files to volume %.200s: mount that volume in its place, and deploy with --backup=false", e.into)
}

// fill fetches a snapshot into its stage.
func (rn *Runner) fill(ctx context.Context, repository restic.Repository, s stage, d *skep.NodeData) error {
	target, err := rn.prepare(ctx, s, d)
	if err != nil {
		return err
	}
	if s.undoes {
		return rn.reuse(ctx, s)
	}
	if id := d.Snapshot.GetId(); id != "" {
		if err := checkRoom(ctx, repository, s, d, target); err != nil {
			return err
		}
		if err := repository.Restore(ctx, id, s.fetched()); err != nil {
			return err
		}
	}
	return s.adopt(d.Path == "")
}

// lasting returns the error of a step that is not worth repeating, unless it was only interrupted.
func lasting(ctx context.Context, d *skep.NodeData, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return model.Errorf(model.Precondition, "%s: %s", d.Name, err.Error())
}

var errNoStage = errors.New("its staging area was deleted")

// exchange puts all of the data in place. After an error of the kind Precondition, none of it is.
func (rn *Runner) exchange(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	data := toExchange(r.Data)
	stages, targets := make([]stage, len(data)), make([]string, len(data))
	var failure error
	for i, d := range data {
		var err error
		stages[i], err = rn.stageOf(ctx, r.RestoreId, d, false)
		if errors.Is(err, errAbsent) { // a request that arrives after the cleanup must create no volume
			failure = lasting(ctx, d, errNoStage)
			continue
		}
		var writers []container.Summary
		if err == nil {
			targets[i], writers, err = rn.targetAndWriters(ctx, d)
		}
		switch {
		case err != nil && model.KindOf(err) != model.Precondition:
			return nil, err // the engine may answer later, or the disk be mounted
		case err != nil:
			failure = lasting(ctx, d, err)
		case stages[i].holds(targets[i]):
		case !stages[i].holds(stages[i].tree()):
			failure = lasting(ctx, d, errNoStage)
		case len(writers) > 0:
			failure = lasting(ctx, d, fmt.Errorf("container %s writes to it: run 'docker stop %[1]s' there", nameOf(writers[0])))
		}
	}
	for i, s := range stages {
		if failure == nil && !s.holds(targets[i]) {
			if err := s.swap(targets[i]); err != nil {
				failure = lasting(ctx, data[i], err)
			}
		}
	}
	if failure == nil {
		rn.recordImages(ctx, data)
		return &skep.NodeBackupReply{VolumeIds: rn.volumeIDs(ctx, r.Data)}, nil
	}
	for i, s := range stages {
		if s.holds(targets[i]) {
			if err := s.swap(targets[i]); err != nil {
				return nil, err
			}
		}
	}
	return nil, failure
}

// targetAndWriters returns where restored data belongs, and the containers that write there. It creates a missing volume.
func (rn *Runner) targetAndWriters(ctx context.Context, d *skep.NodeData) (string, []container.Summary, error) {
	target, err := rn.targetOf(ctx, d)
	if err != nil {
		return "", nil, err
	}
	writers, err := rn.writers(ctx, d)
	return target, writers, err
}

// volumeIDs returns the IDs of the volumes among data, by name. It omits those that the engine fails to find, because
// the exchange has succeeded nevertheless.
func (rn *Runner) volumeIDs(ctx context.Context, data []*skep.NodeData) map[string]string {
	ids := map[string]string{}
	for _, d := range data {
		if d.Path != "" {
			continue
		}
		// The record is beside the mountpoint, even if that is a link.
		if found, err := rn.Engine.Docker(ctx).VolumeInspect(ctx, d.Name, client.VolumeInspectOptions{}); err == nil {
			ids[d.Name] = rn.Engine.EnsureVolumeID(found.Volume.Mountpoint)
		}
	}
	return ids
}

// undo takes back what has been exchanged, and removes the stages.
func (rn *Runner) undo(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	for _, d := range r.Data {
		if err := rn.takeBack(ctx, r.RestoreId, d); err != nil {
			return nil, err
		}
	}
	return rn.clean(ctx, r)
}

func (rn *Runner) takeBack(ctx context.Context, restoreID string, d *skep.NodeData) error {
	s, stageErr := rn.stageOf(ctx, restoreID, d, false)
	target, targetErr := rn.locateTarget(ctx, d)
	if errors.Is(stageErr, errAbsent) || errors.Is(targetErr, errAbsent) {
		return nil
	}
	if stageErr != nil {
		return stageErr
	}
	if targetErr != nil {
		return targetErr
	}
	if !s.holds(target) {
		return nil
	}
	writers, err := rn.writers(ctx, d)
	if err != nil {
		return err
	}
	if len(writers) > 0 {
		return lasting(ctx, d, fmt.Errorf("container %s writes to it", nameOf(writers[0])))
	}
	if err := s.swap(target); err != nil {
		return lasting(ctx, d, err)
	}
	rn.forgetImages(ctx, d)
	isEmptied := anonymousnode.EmptiedInto(target) != ""
	if d.Path == "" && !hasData(target) && !isEmptied {
		// The exchange has created the volume. If a container has it by now, it stays, and is empty.
		_, _ = rn.Engine.Docker(ctx).VolumeRemove(ctx, d.Name, client.VolumeRemoveOptions{})
	}
	return nil
}

// clean removes the stages, and returns where the replaced data is.
func (rn *Runner) clean(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	reply := &skep.NodeBackupReply{ReplacedCopies: map[string]string{}}
	for _, d := range r.Data {
		s, err := rn.stageOf(ctx, r.RestoreId, d, false)
		if errors.Is(err, errAbsent) || model.KindOf(err) == model.Precondition {
			continue
		} else if err != nil {
			return nil, err
		}
		kept, err := s.remove()
		if err == nil && !kept && d.Path == "" {
			_, err = rn.Engine.Docker(ctx).VolumeRemove(ctx, s.keptName, client.VolumeRemoveOptions{})
		}
		if err != nil {
			return nil, err
		}
		if kept {
			reply.Replaced = append(reply.Replaced, s.keptName)
			reply.ReplacedCopies[d.Name] = s.keptName
		}
	}
	return reply, nil
}
