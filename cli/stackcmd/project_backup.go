package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/backup/coverage"
	"skep/internal/jobs/schedule"
	"skep/internal/sites/verdict"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// This file implements the backup before an up. The leader decides when the backup begins, and whether one is needed.

// defaultBackup tells the leader what the command expects of a backup that the user has not asked for.
func (f deployFlags) defaultBackup() skep.DeployOptions_DefaultBackup {
	switch {
	case f.backupIsRequired:
		return skep.DeployOptions_REQUIRED
	case f.backupChosen && !f.backup:
		return skep.DeployOptions_DECLINED
	}
	return skep.DeployOptions_OPTIONAL
}

// checkUpdateBackup fails unless every manager supports the flag, and the data of the stack can be saved.
func checkUpdateBackup(ctx context.Context, a *command.App, stack string) error {
	return command.WithClient(a.Conn, skep.NewUpdateBackupsClient, func(client skep.UpdateBackupsClient) error {
		r, err := client.CheckUpdateBackup(ctx, &skep.CheckUpdateBackupRequest{Stack: stack})
		a.Warn(r.GetWarnings()...)
		return err
	})
}

// noteLastBackup prints the plan's note on the last backup, if it has one.
func noteLastBackup(a *command.App, plan *skep.StackPlan) {
	for _, r := range remark.OfStack(plan) {
		if r.Code == remark.LastBackup {
			a.Note(r.Sentence())
		}
	}
}

// notePlannedBackup says what up would do about a backup.
func notePlannedBackup(a *command.App, p *deployclient.Planned) {
	if !p.Plan.BacksUpByDefault {
		noteLastBackup(a, p.Plan)
		return
	}
	a.Note("a new image may migrate the data of " + p.Name + ", so 'swarmctl up' saves it first")
}

// submitWithBackup is submit for a deploy that first saves its stack. The nodes pull the images before, so that the backup
// is as recent as possible, and a missing image costs none.
func (w *deployWatch) submitWithBackup(ctx context.Context, s deployclient.Submission, flags deployFlags) (*skep.ApplyStackResponse, error) {
	if slices.ContainsFunc(s.Plan.Changes, deploy.Changes) {
		if err := pullImages(ctx, w.App, s.Request, flags.WaitFlags); err != nil {
			return nil, err
		}
	}
	if flags.backupIsRequired {
		w.announceBackup(ctx)
	}
	var limit time.Time
	for {
		w.began = time.Now()
		response, err := w.submit(ctx, s, flags)
		if err != nil || !response.AwaitsBackup {
			return response, err
		}
		w.waitingSince = response.WaitingSince
		if flags.backupIsDefault && !flags.backupIsRequired && limit.IsZero() {
			limit = time.Now().Add(coverage.OptionalBackupLimit)
		}
		if err := w.awaitBackup(ctx, s.Record.Id, limit); err != nil {
			return nil, err
		}
		s.Options.BackupIsOverdue = verdict.Reached(limit, time.Now())
	}
}

// announceBackup precedes a wait that the user has not asked for, and that may take hours.
func (w *deployWatch) announceBackup(ctx context.Context) {
	size := "its size is not known yet"
	_ = command.WithClient(w.Conn, skep.NewUpdateBackupsClient, func(client skep.UpdateBackupsClient) error { // the backup does not need the size
		r, err := client.CheckUpdateBackup(ctx, &skep.CheckUpdateBackupRequest{Stack: w.stack, OnlySize: true})
		if err == nil && r.SizeBytes != nil {
			size = "about " + coverage.SizeText(r.GetSizeBytes())
		}
		return err
	})
	w.Note(fmt.Sprintf("a new image may migrate the data of %s, so that is saved first (%s); to deploy without a backup, add --backup=false", w.stack, size))
}

// awaitBackup waits for the run of a deploy, or for the run that keeps it from starting. The leader reports a failure.
// Only an optional backup has a limit.
func (w *deployWatch) awaitBackup(ctx context.Context, deployID string, limit time.Time) error {
	var awaited uint64
	var update *skep.UpdateBackup
	err := datacmd.WithBackups(w.App, func(client skep.DataBackupsClient) error {
		return datacmd.AwaitBackupPlan(ctx, w.App, client, func(_ context.Context, plan *skep.BackupPlan) (output.Step, error) {
			update = coverage.UpdateBackup(plan, deployID)
			if awaited == 0 {
				awaited = schedule.LastRun(plan.Schedule).GetNumber()
			}
			switch run := state.RunOf(plan.Schedule, &api.Version{Index: awaited}); {
			case run.GetResult() != skep.JobRun_RUNNING:
				return output.Step{Text: fmt.Sprintf("run %d %s", awaited, schedule.ResultText(run)), Reached: true}, nil
			case verdict.Reached(limit, time.Now()):
				return output.Step{Text: fmt.Sprintf("going on without a backup after %s", coverage.OptionalBackupLimit), Reached: true}, nil
			case update.GetRun() == awaited:
				return output.Step{Text: "saving stack " + w.stack + datacmd.BackupWaitingText(plan), Timeout: limit}, nil
			}
			return output.Step{Text: "another backup is running" + datacmd.BackupWaitingText(plan) + "; 'swarmctl backup stop' ends it", Timeout: limit}, nil
		})
	})
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return command.Exitf(command.ExitInterrupted, "interrupted; nothing was deployed\nThe backup goes on. To stop it, run 'swarmctl backup stop'.")
	case command.ExitStatus(err) == command.ExitFailed && !limit.IsZero(): // backups are off now, which the leader reports
		return nil
	case err != nil:
		return command.Exitf(command.ExitStatus(err), "%s\nNothing was deployed.", w.Conn.ErrorText(err))
	case update.GetPartial(): // the deploy warns of the rest
		w.say("Saved the data of %s (%s).", escape.Line(strings.Join(update.SavedServices, ", ")), savedText(update))
	case update.GetSaved():
		w.backedUp = true
		w.say("Saved stack %s (%s).", w.stack, savedText(update))
	}
	return nil
}

func savedText(update *skep.UpdateBackup) string {
	size := coverage.SizeText(update.SizeBytes)
	if update.PausedSeconds == 0 {
		return size
	}
	return fmt.Sprintf("%s, paused %.1fs", size, update.PausedSeconds)
}

// sayWayBack names the command that takes a successful deploy back to its backup.
func (w *deployWatch) sayWayBack() {
	commandLine := "swarmctl -p " + escape.Argument(w.stack) + " rollback --with-data"
	if command.IsProjectHere(w.stack) {
		commandLine = "swarmctl rollback --with-data"
	}
	w.say("To take it back with its data, run '%s'.", commandLine)
}
