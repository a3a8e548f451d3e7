package stackcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// latestDataRollback returns the stack's rollback with data if it is running, or if no deploy has followed it. Otherwise,
// and if the leader cannot be asked, it returns nil.
func (w *deployWatch) latestDataRollback(ctx context.Context) *skep.DataRollback {
	client, err := w.Conn.Deploys()
	if err != nil {
		return nil // the caller's next request reports it
	}
	listed, _ := client.ListDeploys(ctx, &skep.ListDeploysRequest{Stack: w.stack})
	b := listed.GetDataRollback()
	followsIt := func(d *skep.StackDeploy) bool {
		changesNothing := d.Operation == skep.StackDeploy_STOP && b.Outcome == skep.DataRollback_INCOMPLETE
		if d.Id == b.Id || changesNothing {
			return false
		}
		return d.Phase != skep.StackDeploy_ENDED || d.StartedAt.AsTime().After(b.PhaseSince.AsTime())
	}
	if b == nil || b.Phase == skep.DataRollback_ENDED && slices.ContainsFunc(listed.Deploys, followsIt) {
		return nil
	}
	return b
}

// followDataRollback watches a rollback with data and the deploy that ends it, and returns the command's result.
func (w *deployWatch) followDataRollback(ctx context.Context, started *skep.DataRollback) error {
	b, restores, err := w.awaitDataRollback(ctx, started.Id)
	if command.ExitStatus(err) == command.ExitInterrupted {
		return w.interrupted("interrupted; the leader goes on with the rollback")
	} else if err != nil {
		return err
	}
	if b.Outcome != skep.DataRollback_DEPLOYING {
		return command.Exitf(command.ExitFailed, "%s", escape.Lines("the rollback with data was given up: "+b.Failure+"\n"+stateAfterFailure(b, restores)))
	}
	for _, r := range restores {
		w.say("Restored %s on %s", datacmd.RestoredNames(r), r.To.Hostname)
		w.Warn(r.Warnings...)
		if r.Failure != "" {
			w.Warn(datacmd.RestoredNames(r) + ": " + datacmd.RestoreReport(r))
		}
	}
	result := w.follow(ctx, b.Id, false)
	if ctx.Err() != nil || len(restores) == 0 {
		return result
	}
	// The cleanup tells where the replaced data is. It has normally ended long ago.
	err = datacmd.WithVolumeRestores(w.App, func(client skep.VolumeRestoresClient) error {
		return datacmd.VolumeRestores(client).Await(ctx, command.Poller{Conn: w.Conn, Progress: io.Discard}, restores, datacmd.RestoreProgress)
	})
	if err != nil && result == nil {
		w.Warn("'swarmctl volume restores' lists the replaced data; it could not be read now: " + w.Conn.ErrorText(err))
	}
	if undos := undoCommands(b, restores); len(undos) > 0 && b.FormerRevision != 0 {
		w.say("To take this back too, run these in this order:")
		w.say("  swarmctl stack stop %s", escape.Argument(b.Stack))
		for _, command := range append(undos, forwardCommand(b)) {
			w.say("  %s", command)
		}
	}
	for _, line := range datacmd.ReplacedDataLines(restores) {
		w.say("%s", line)
	}
	return result
}

// awaitDataRollback reports the progress of a rollback, and returns it with its restores once it has ended.
func (w *deployWatch) awaitDataRollback(ctx context.Context, id string) (b *skep.DataRollback, restores []*skep.VolumeRestore, _ error) {
	err := w.await(ctx, func(ctx context.Context) (output.Step, error) {
		err := w.Conn.Promptly(ctx, func(ctx context.Context) (err error) {
			b, restores, err = w.readDataRollback(ctx, id)
			return err
		})
		if err != nil {
			return output.Step{}, err
		}
		s := dataRollbackProgress(b, restores)
		if !w.ownTimeout {
			s.Timeout = b.PhaseSince.AsTime() // a past one is not shown: the timeout begins only with the deploy
		}
		return s, nil
	})
	return b, restores, err
}

// readDataRollback returns a rollback, and its restores if the user may see them.
func (w *deployWatch) readDataRollback(ctx context.Context, id string) (*skep.DataRollback, []*skep.VolumeRestore, error) {
	client, err := w.Conn.Deploys()
	if err != nil {
		return nil, nil, err
	}
	listed, err := client.ListDeploys(ctx, &skep.ListDeploysRequest{Stack: w.stack, Id: id})
	if err != nil {
		return nil, nil, err
	}
	b := listed.DataRollback
	if b.GetId() != id {
		return nil, nil, command.Exitf(command.ExitNotFound,
			"the rollback is gone: stack %s was removed or rolled back again, or the swarm was restored", w.stack)
	}
	if len(b.RestoreIds) == 0 {
		return b, nil, nil
	}
	var restores []*skep.VolumeRestore
	err = datacmd.WithVolumeRestores(w.App, func(client skep.VolumeRestoresClient) (err error) {
		restores, err = datacmd.VolumeRestores(client).List(ctx)
		return err
	})
	return b, slices.DeleteFunc(restores, func(r *skep.VolumeRestore) bool { return !slices.Contains(b.RestoreIds, r.Id) }), err
}

func dataRollbackProgress(b *skep.DataRollback, restores []*skep.VolumeRestore) output.Step {
	text := map[skep.DataRollback_Phase]string{
		skep.DataRollback_PREPARING:  "fetching and verifying the backup; nothing has stopped yet",
		skep.DataRollback_STOPPING:   "stopping the stack",
		skep.DataRollback_REVERTING:  "putting the data in place",
		skep.DataRollback_EXCHANGING: "putting the data in place",
	}[b.Phase]
	waiting := b.Waiting
	for _, r := range restores {
		awaitsRollback := r.Held && r.PhaseDone
		if waiting == "" && !awaitsRollback {
			waiting = r.Waiting
		}
	}
	if waiting != "" {
		text += " (" + waiting + ")"
	}
	return output.Step{Text: text, Reached: b.Phase == skep.DataRollback_ENDED}
}

// stateAfterFailure says what a rollback that was given up has left, and how to go on.
func stateAfterFailure(b *skep.DataRollback, restores []*skep.VolumeRestore) string {
	stack := escape.Argument(b.Stack)
	again := fmt.Sprintf("swarmctl stack rollback --with-data --to %d --snapshot %.8s", b.Revision, b.Backup.SnapshotId)
	for _, name := range b.Except {
		again += " --except " + escape.Argument(name)
	}
	again = "To try again, run '" + again + " " + stack + "'."
	switch b.Outcome {
	case skep.DataRollback_UNCHANGED:
		return "The stack and its data are unchanged."
	case skep.DataRollback_STOPPED:
		return "The data is unchanged. The stack stays stopped, because it may have the older version already.\n" + again +
			"\nTo start it as it was, run 'swarmctl stack start " + stack + "'."
	}
	lines := []string{fmt.Sprintf("The stack stays stopped, because it may have the specs of revision %d, and the data of a later one.", b.Revision), again}
	// A restore that was given up in its exchange may have replaced the data, and then has no undo.
	certain := len(restores) > 0 && !slices.ContainsFunc(restores, func(r *skep.VolumeRestore) bool { return r.InDoubt })
	if !certain || b.FormerRevision == 0 {
		return strings.Join(lines, "\n")
	}
	forward := strings.Join(append(undoCommands(b, restores), forwardCommand(b)), " && ")
	return strings.Join(append(lines, "To go back to the newer version instead, run '"+forward+"'."), "\n")
}

// undoCommands returns the commands that take back what the restores of a rollback have replaced, and then what its
// earlier attempts have.
func undoCommands(b *skep.DataRollback, restores []*skep.VolumeRestore) (commands []string) {
	ids := slices.Clone(b.EarlierRestoreIds)
	if i := slices.IndexFunc(restores, state.RestoreCanBeUndone); i >= 0 {
		ids = append(ids, restores[i].Id)
	}
	for _, id := range slices.Backward(ids) {
		commands = append(commands, fmt.Sprintf("swarmctl volume restore --undo %.8s", id))
	}
	return commands
}

// forwardCommand returns the command that starts a stopped stack with the revision that goes with the replaced data.
func forwardCommand(b *skep.DataRollback) string {
	return fmt.Sprintf("swarmctl stack rollback --to %d %s", b.FormerRevision, escape.Argument(b.Stack))
}

// cancelDataRollback gives up a rollback that has yet to replace any data.
func (w *deployWatch) cancelDataRollback(ctx context.Context, running *skep.DataRollback) error {
	client, err := w.Conn.Deploys()
	if err == nil {
		_, err = client.CancelDeploy(ctx, &skep.CancelDeployRequest{Stack: w.stack, Id: running.Id})
	}
	if err != nil {
		return err
	}
	b, restores, err := w.awaitDataRollback(ctx, running.Id)
	if err != nil {
		return err
	}
	if b.Outcome == skep.DataRollback_DEPLOYING { // the request has reached its deploy instead
		return command.Exitf(command.ExitFailed, "the data had been replaced already, and the start of the stack was cancelled; "+
			"to finish it, run 'swarmctl stack start %s'", escape.Argument(w.stack))
	}
	w.sayLines("Cancelled the rollback. " + stateAfterFailure(b, restores))
	return nil
}
