package stackcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/backup/coverage"
	"skep/internal/sites/verdict"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// migrationInterval is the time between the requests of a deploy that waits for a migration or a backup. The leader may plan each one.
const migrationInterval = time.Second

// deployFlags control how a deploy or a rollback runs.
type deployFlags struct {
	command.WaitFlags
	message    string
	atomic, up bool
	// idle is set for the deploy of a service without replicas that run needs.
	idle bool
	// backupChosen is set if the user has given --backup a value, and backupIsDefault if the plan has set backup instead.
	backup, backupChosen, backupIsDefault bool
	// backupIsRequired is set if the plan allows no deploy without that default backup.
	backupIsRequired bool
	// everyday is set for a project command, and began is when that began.
	everyday bool
	began    time.Time
}

func (f deployFlags) options() *skep.DeployOptions {
	return &skep.DeployOptions{
		Up: f.up, Backup: f.backup, BackupIsDefault: f.backupIsDefault, DefaultBackup: f.defaultBackup(),
		Atomic: f.atomic, Detach: f.Detach && !f.atomic, ExemptStopDelays: f.HasDefaultTimeout(),
		Timeout: durationpb.New(max(f.Timeout, 0)), Stable: durationpb.New(f.Stable),
		MonitorNewServices: f.StableFlag != nil && !f.StableFlag.Changed,
	}
}

// submission returns a new deploy of a request, with these flags.
func (f deployFlags) submission(r *deployclient.Request, plan *skep.StackPlan) deployclient.Submission {
	record := &skep.StackRecord{Id: rand.Text(), Message: f.message, Restores: r.Restores(), Idle: f.idle}
	return deployclient.Submission{Request: r, Plan: plan, Record: record, Options: f.options()}
}

func newStackDeployCommand(a *command.App) *cobra.Command {
	var flags stackFlags
	var running deployFlags
	c := &cobra.Command{
		Use: "deploy [--compose] -c FILE [STACK]", Aliases: []string{"up"}, Short: "Deploy or update a stack",
		Long: `Validate a stack, deploy its services in the order of depends_on, and wait until
they converge. The leader runs the deploy, so it goes on if this command is
interrupted. After a failure, run the command again to resume.

With --detach, the command waits only until every service is written. With both
--detach and --atomic, it does not wait at all; see 'swarmctl stack wait'.`,
		Example: "  swarmctl stack deploy -c compose.yml app\n" +
			"  swarmctl stack deploy -c compose.yml -c prod.yml --prune --timeout 5m app\n" +
			"  swarmctl stack deploy --compose",
	}
	flags.register(c)
	running.RegisterForDeploy(c.Flags())
	c.Flags().StringVarP(&running.message, "message", "m", "", "Record `TEXT` with the revision")
	c.Flags().BoolVar(&running.atomic, "atomic", false, "Undo the deploy if a service that it changes fails or the timeout expires")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := flags.applyResolveImage(); err != nil {
			return command.UsageError(c, err)
		}
		return newDeployer(a).stackDeploy(c, args, flags, running)
	}
	return c
}

func (d *deployer) stackDeploy(c *cobra.Command, args []string, flags stackFlags, running deployFlags) error {
	ctx := c.Context()
	project, err := d.loadStack(c, args, flags)
	if err != nil {
		return err
	}
	if err := refuseWrongFolder(ctx, d.App, project); err != nil {
		return err
	}
	selection, err := d.selectServices(ctx, project, flags.scope)
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToDeploy, flags.images)
	if err != nil {
		return explainLosses(d.App, err)
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.refuseProblems(planned); err != nil {
		return err
	}
	return d.deploy(ctx, planned, running)
}

// deploy prints the notes of a plan, and submits it unless it has losses.
func (d *deployer) deploy(ctx context.Context, p *deployclient.Planned, running deployFlags) error {
	if len(p.Plan.Losses) > 0 {
		return refuseLosses(d.App, p.Plan)
	}
	if err := p.CreateFolders(); err != nil {
		return err
	}
	d.printPlanNotes(p)
	if running.up && !running.backup && !running.backupChosen {
		noteLastBackup(d.App, p.Plan)
	}
	if unbuilt := unbuiltCaveat(p); unbuilt != "" && running.Detach { // otherwise the result says it
		d.Note(unbuilt)
	}
	if d.Format == "json" {
		if err := printPlanJSON(d.App.Console, p.Plan); err != nil {
			return err
		}
	}
	rememberDeploy(ctx, d.App, &p.Project) // the leader goes on even if this command is interrupted

	var history *skep.ListStackRevisionsResponse
	if running.atomic {
		var err error
		if history, err = p.Swarm.History(); err != nil {
			return fmt.Errorf("--atomic: %w", err)
		}
	}
	submission := running.submission(p.Request(), p.Plan)
	submission.Options.NoteHashes = d.notes.current
	w := newDeployWatch(d.App, p.Name, running.WaitFlags)
	w.omissions = deployOmissions(p)
	w.selected = p.Targets
	w.everyday, w.commandBegan = running.everyday, running.began
	return d.withAdvice(p, w.submitAndFollow(ctx, submission, running, history))
}

// withAdvice puts a likely remedy before the failure of a deploy: --build for an image that it could have built, or a tunnel's token.
func (d *deployer) withAdvice(p *deployclient.Planned, err error) error {
	status := command.ExitStatus(err)
	if status != command.ExitFailed && status != command.ExitTimeout {
		return err
	}
	text := d.Conn.ErrorText(err)
	if advice := cmp.Or(p.BuildAdvice(text), tunnelAdvice(text)); advice != "" {
		return command.Exitf(status, "%s\n%s", advice, text)
	}
	return err
}

// submitAndFollow hands a stack to the leader, or deploys it from here if the leader cannot, and reports the result.
// Only an atomic deploy needs the stack's history.
func (w *deployWatch) submitAndFollow(ctx context.Context, s deployclient.Submission, flags deployFlags, history *skep.ListStackRevisionsResponse) error {
	submit := w.submit
	if flags.backup {
		submit = w.submitWithBackup
	}
	response, err := submit(ctx, s, flags)
	if err != nil {
		return err
	}
	if response.DeployId == "" {
		local, err := newLocalDeploy(ctx, w.App, s, flags.options(), response, history)
		if err != nil {
			return err
		}
		w.local = local
		w.warnOfLocalDeploy(response, flags)
		return w.follow(ctx, s.Record.Id, flags.Detach && !flags.atomic)
	}
	if response.DeployId != s.Record.Id {
		w.say("Attaching to the running deploy of the same files")
	}
	if flags.Detach && flags.atomic {
		return w.announce(ctx, response.DeployId)
	}
	return w.follow(ctx, response.DeployId, flags.Detach)
}

// submit repeats the step Submit until the leader has taken the deploy.
func (w *deployWatch) submit(ctx context.Context, s deployclient.Submission, flags deployFlags) (response *skep.ApplyStackResponse, _ error) {
	steps := stackClient(w.App)
	deadline := time.Now().Add(max(flags.Timeout, minPatience))
	var nextAttempt, backupLimit time.Time
	err := w.await(ctx, func(ctx context.Context) (_ output.Step, err error) {
		if !time.Now().Before(nextAttempt) {
			s.Options.WaitingSince = w.waitingSince
			if verdict.Reached(backupLimit, time.Now()) {
				s.Options.BackupIsOverdue = true
			}
			response, err = steps.Submit(ctx, s)
			if response.GetWaitsFor() == "" {
				return output.Step{Reached: true}, err
			}
			w.waitingSince = response.WaitingSince
			if response.Migration != "" || response.AwaitsBackup {
				nextAttempt = time.Now().Add(migrationInterval)
			}
		}
		if response.AwaitsBackup { // that of a deploy user, which does not count against the timeout
			if backupLimit.IsZero() {
				backupLimit = time.Now().Add(coverage.OptionalBackupLimit)
			}
			deadline = time.Now().Add(max(flags.Timeout, minPatience))
			return output.Step{Text: "waiting for " + response.WaitsFor, Timeout: backupLimit}, nil
		}
		if time.Now().After(deadline) {
			return output.Step{}, w.errNotTaken(response, flags)
		}
		return output.Step{Text: "waiting for " + response.WaitsFor, Timeout: deadline}, nil
	})
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, w.interrupted("interrupted; the leader may have received the deploy")
	}
	return response, err
}

// errNotTaken is the result of a deploy whose timeout has expired while the leader made it wait.
func (w *deployWatch) errNotTaken(response *skep.ApplyStackResponse, flags deployFlags) error {
	advice := "To follow that deploy, run 'swarmctl stack wait " + w.stack + "'."
	if response.Migration != "" {
		advice = fmt.Sprintf("To wait longer, run the same deploy again with '%s 1h'.", w.timeoutFlagName())
	}
	return command.Exitf(command.ExitTimeout, "timed out after %s waiting for %s; nothing was deployed\n%s",
		flags.Timeout, escape.Line(response.WaitsFor), advice)
}

// timeoutFlagName returns the flag that sets the timeout of the command.
func (w *deployWatch) timeoutFlagName() string {
	if w.everyday {
		return "--wait-timeout"
	}
	return "--timeout"
}

func (w *deployWatch) warnOfLocalDeploy(response *skep.ApplyStackResponse, flags deployFlags) {
	text := "this command runs the deploy itself, so do not interrupt it"
	if flags.atomic && flags.Detach {
		text = "this command runs the deploy itself, so it waits despite --detach"
	}
	w.Warn(text + ": " + response.Reason)
}
