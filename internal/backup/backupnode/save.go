package backupnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sync/errgroup"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/state"
	"skep/internal/sys/vfs"
)

// maxPasses limits the restic processes that run at once during a pause.
const maxPasses = 4

// piece is the backup of one volume or folder.
type piece struct {
	*skep.NodeData
	subject restic.Subject
	path    string
	// saved is the best snapshot so far. method is set if that is whole.
	saved  restic.Saved
	method skep.BackupMethod
	paused time.Duration
	err    error
	// began is the time from which a change may be missing from the live snapshot.
	began time.Time
}

// save backs up data that belongs together, and returns the result of each piece.
func (rn *Runner) save(ctx context.Context, repository restic.Repository, r *skep.NodeBackupRequest) []*skep.DataBackup {
	var pieces, present []*piece
	for _, d := range r.Data {
		p := &piece{NodeData: d, subject: restic.Subject{DataID: d.Id, Name: cmp.Or(r.OutputName, d.Name), Hostname: r.Hostname, Mark: r.Mark}}
		pieces = append(pieces, p)
		onlyOutput := d.Name == r.OutputName
		if onlyOutput || rn.find(ctx, p) {
			present = append(present, p)
		}
	}
	limit := time.Duration(r.PauseSeconds * float64(time.Second))
	switch {
	case len(present) == 0:
	case len(r.Command) > 0:
		p := present[0]
		if p.saved, p.err = rn.saveOutput(ctx, repository, p.subject, r); p.err == nil {
			p.method = skep.BackupMethod_BACKUP_METHOD_OUTPUT
		}
	default:
		rn.saveFiles(ctx, repository, present, limit)
	}
	commit(ctx, repository, present)
	var results []*skep.DataBackup
	for _, p := range pieces {
		if p.err == nil && p.Path != "" && len(r.Command) == 0 {
			p.err = rn.checkLinks(ctx, p)
		}
		result := &skep.DataBackup{Id: p.Id, Method: p.method, SizeBytes: p.saved.Bytes, Files: &p.saved.Files, PausedSeconds: p.paused.Seconds()}
		if p.err != nil {
			result.Error = strings.ToValidUTF8(p.err.Error(), "?")
			_, result.PauseLimitReached = errors.AsType[overrunError](p.err)
		}
		results = append(results, result)
	}
	return results
}

// find reports whether the node has the data that the leader expects.
func (rn *Runner) find(ctx context.Context, p *piece) bool {
	p.path, p.err = rn.locate(ctx, p.NodeData)
	if p.err != nil {
		return false
	}
	isVolume := p.Path == ""
	if isVolume {
		p.err = checkVolumeID(p.path, p.VolumeId)
	}
	return p.err == nil
}

func checkVolumeID(mountpoint, expected string) error {
	id, err := volumerecord.ID(vfs.OS(), mountpoint)
	if err != nil {
		return err
	}
	if id != expected {
		return errors.New("it was created again, so it may not contain its service's data")
	}
	return nil
}

// checkLinks fails if a container writes to a path in a folder that a link leads out of it. The snapshot has only the link.
func (rn *Runner) checkLinks(ctx context.Context, p *piece) error {
	writers, err := rn.writers(ctx, p.NodeData)
	for _, c := range writers {
		if source, target := linkedOut(c.Mounts, p.Path, p.path); source != "" {
			return fmt.Errorf("it was saved without %s, which is a link to %s: mount that path instead, and list it in the service label %s",
				source, target, state.BackupPathsLabel)
		}
	}
	return err
}

// linkedOut returns a writable bind mount below folder whose target is not below resolved, the folder's own target.
func linkedOut(mounts []container.MountPoint, folder, resolved string) (source, target string) {
	for _, m := range mounts {
		if m.RW && m.Type == mount.TypeBind && claims.Within(m.Source, folder) {
			if target, err := filepath.EvalSymlinks(m.Source); err == nil && !claims.Within(target, resolved) {
				return m.Source, target
			}
		}
	}
	return "", ""
}

// saveLive reads each piece while its writers run.
func saveLive(ctx context.Context, repository restic.Repository, pieces []*piece, method skep.BackupMethod) {
	for _, p := range pieces {
		if p.saved, p.err = repository.Save(ctx, p.subject, p.path, ""); p.err == nil || errors.Is(p.err, restic.ErrVanished) {
			p.method, p.err = method, nil
		}
	}
}

// saveFiles pauses the writers for at most limit, or not at all if that is 0.
func (rn *Runner) saveFiles(ctx context.Context, repository restic.Repository, pieces []*piece, limit time.Duration) {
	began := time.Now().Add(-timeResolution)
	for _, p := range pieces {
		p.began = began
		revealMappedWrites(p.path)
	}
	if limit == 0 {
		saveLive(ctx, repository, pieces, skep.BackupMethod_BACKUP_METHOD_LIVE)
	} else {
		rn.saveConsistently(ctx, repository, pieces, limit)
	}
	for _, p := range pieces {
		if p.method != skep.BackupMethod_BACKUP_METHOD_UNCHANGED {
			markForNextRun(ctx, p.path, p.began)
		}
	}
}

func (rn *Runner) saveConsistently(ctx context.Context, repository restic.Repository, pieces []*piece, limit time.Duration) {
	saveLive(ctx, repository, pieces, skep.BackupMethod_BACKUP_METHOD_INCONSISTENT)
	// A file that was unreadable may have been in the middle of a change, so it gets a second chance.
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p *piece) bool { return p.saved.ID == "" })
	catchUp(ctx, repository, pieces, limit)
	if !slices.ContainsFunc(pieces, func(p *piece) bool { return changedSince(ctx, p.path, p.began) }) {
		for _, p := range pieces {
			if p.err == nil {
				p.method = skep.BackupMethod_BACKUP_METHOD_UNCHANGED
			}
		}
		return
	}
	second, paused, err := rn.savePaused(ctx, repository, pieces, limit)
	for i, p := range pieces {
		p.paused, p.err = paused, second[i].err
		if err != nil {
			p.err = err
		}
		if p.err == nil {
			p.saved, p.method = second[i].saved, skep.BackupMethod_BACKUP_METHOD_PAUSED
		}
	}
}

// pass is the result of reading a piece during the pause.
type pass struct {
	saved restic.Saved
	err   error
	// idle is set if the piece has not changed since before its live snapshot, which therefore shows the moment of the pause.
	idle bool
}

func (p pass) needed() bool { return !p.idle && p.err == nil }

// savePaused reads the pieces again while their writers are paused. After an error, none of the passes counts.
func (rn *Runner) savePaused(
	ctx context.Context, repository restic.Repository, pieces []*piece, limit time.Duration,
) (passes []pass, paused time.Duration, _ error) {
	passes = make([]pass, len(pieces))
	var data []*skep.NodeData
	for _, p := range pieces {
		data = append(data, p.NodeData)
	}
	if err := rn.EndPause(ctx); err != nil { // its containers would be taken for ones that a user has paused
		return passes, 0, err
	}
	running, err := rn.runningWriters(ctx, data)
	if err != nil {
		return passes, 0, err
	}
	var ids []string
	for _, c := range running {
		ids = append(ids, c.ID)
	}
	active, err := rn.recordedPause(ctx, ids, limit)
	if errors.Is(err, errPauseExpired) {
		return passes, limit, overrunError{overrun(passes, limit)}
	}
	if err != nil {
		return passes, 0, err
	}
	passes, steady := readAgain(active.ctx, repository, pieces)
	running, err = rn.runningWriters(ctx, data)
	switch paused, ended := active.release(); {
	case errors.Is(ended, errPauseExpired):
		return passes, paused, overrunError{overrun(passes, limit)}
	case ended != nil:
		return passes, paused, ended
	case len(running) > 0:
		return passes, paused, fmt.Errorf("container %s started during the pause, so only an inconsistent snapshot was kept: "+
			"run the backup again", nameOf(running[0]))
	case !steady:
		return passes, paused, fmt.Errorf("it changed during the pause, so only an inconsistent snapshot was kept: if a task was stopping, "+
			"run the backup again; if something else keeps writing to it, accept such snapshots with %s=%s", state.BackupLabel, state.BackupLive)
	default:
		return passes, paused, err
	}
}

// overrunError means that a pause has reached its limit.
type overrunError struct{ error }

// overrun describes such a pause. A leader of release 0.13.0 recognizes how each of the errors starts.
func overrun(passes []pass, limit time.Duration) error {
	remedies := fmt.Sprintf("raise the service label %s, have %s store a dump instead, or accept such snapshots with %s=%s",
		state.BackupPauseLabel, state.BackupCommandLabel, state.BackupLabel, state.BackupLive)
	if slices.ContainsFunc(passes, func(p pass) bool { return p.err != nil && p.saved.AwaitedStorage }) {
		return fmt.Errorf("its changes could not be uploaded within a pause of %v, so only an inconsistent snapshot was kept: "+
			"use a faster storage or connection, %s", limit, remedies)
	}
	return fmt.Errorf("it could not be read within a pause of %v, so only an inconsistent snapshot was kept: %s", limit, remedies)
}

// readAgain reads what has changed since the live snapshots, and reports whether the data held still meanwhile. A pause
// does not ensure that: the engine resumes a container in order to stop it, and the host's own programs are not paused.
func readAgain(ctx context.Context, repository restic.Repository, pieces []*piece) (passes []pass, steady bool) {
	passes = make([]pass, len(pieces))
	for i, p := range pieces {
		// An idle volume with many files must not prolong the pause of the others.
		if len(pieces) > 1 && p.err == nil && !changedSince(ctx, p.path, p.began) {
			passes[i] = pass{saved: p.saved, idle: true}
			continue
		}
		passes[i].err = markChanged(ctx, p.path, p.began)
	}
	marked := time.Now()
	var group errgroup.Group
	group.SetLimit(maxPasses)
	for i, p := range pieces {
		group.Go(func() error {
			if passes[i].needed() {
				passes[i].saved, passes[i].err = repository.Save(ctx, p.subject, p.path, p.saved.ID)
			}
			return nil
		})
	}
	_ = group.Wait() // each pass has its own error
	for i, p := range pieces {
		if passes[i].needed() && changedSince(ctx, p.path, marked) {
			return passes, false
		}
	}
	return passes, true
}

// runningWriters omits containers that are already paused, so that the backup does not resume them.
func (rn *Runner) runningWriters(ctx context.Context, data []*skep.NodeData) ([]container.Summary, error) {
	writers, err := rn.writers(ctx, data...)
	return slices.DeleteFunc(writers, func(c container.Summary) bool { return c.State != container.StateRunning }), err
}

// commit marks the whole snapshots as such.
func commit(ctx context.Context, repository restic.Repository, pieces []*piece) {
	byMethod := map[skep.BackupMethod][]*piece{}
	for _, p := range pieces {
		if p.method != skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED {
			byMethod[p.method] = append(byMethod[p.method], p)
		}
	}
	for method, whole := range byMethod {
		var ids []string
		for _, p := range whole {
			ids = append(ids, p.saved.ID)
		}
		if err := repository.Commit(ctx, method, ids...); err != nil {
			for _, p := range whole {
				p.err = err
			}
		}
	}
}
