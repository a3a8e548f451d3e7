package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/stack/deploy"
	"skep/internal/text/escape"
)

// migrationInterval is the time between the requests of a deploy that waits for a migration. The leader plans each one.
const migrationInterval = time.Second

// deployFlags control how a deploy or a rollback runs.
type deployFlags struct {
	waitFlags
	message    string
	atomic, up bool
	backup     bool
	// everyday is set for a project command, and began is when that began.
	everyday bool
	began    time.Time
}

func (f deployFlags) options() *skep.DeployOptions {
	return &skep.DeployOptions{
		Up: f.up, Backup: f.backup, Atomic: f.atomic, Detach: f.detach && !f.atomic, ExemptStopDelays: f.defaultTimeout(),
		Timeout: durationpb.New(max(f.timeout, 0)), Stable: durationpb.New(f.stable),
		MonitorNewServices: f.stableFlag != nil && !f.stableFlag.Changed,
	}
}

func newStackDeployCommand(a *app) *cobra.Command {
	flags := stackFlags{deploys: true}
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
	running.registerForDeploy(c.Flags())
	c.Flags().StringVarP(&running.message, "message", "m", "", "Record `TEXT` with the revision")
	c.Flags().BoolVar(&running.atomic, "atomic", false, "Undo the deploy if a service that it changes fails or the timeout expires")
	c.RunE = func(c *cobra.Command, args []string) error {
		r, plan, err := a.planStack(c, args, flags)
		if err != nil {
			return err
		}
		return a.deployPlan(c.Context(), r, plan, running)
	}
	return c
}

// deployPlan prints the notes of a plan, and deploys it unless it has losses.
func (a *app) deployPlan(ctx context.Context, r *stackRequest, plan *skep.StackPlan, running deployFlags) (err error) {
	if len(plan.Losses) > 0 {
		return a.refuseLosses(plan)
	}
	if err := createFolders(r.Stack); err != nil {
		return err
	}
	if r.Copied != nil && !a.conn.isRemote() {
		if r.Copied.NodeId, err = r.facts.localNode(); err != nil {
			return err
		}
	}
	r.markExposures(plan)
	defer func() { err = a.repeatExposures(ctx, r, err) }()
	printNotes(a.Err, r.deployNotes(r.notes.withoutRepeats(plan)))
	a.warn(plan.Warnings...)
	a.note(plan.Notes...)
	if running.up && !running.backup {
		a.noteLastBackup(plan)
	}
	if unbuilt := r.unbuiltCaveat(); unbuilt != "" && running.detach { // otherwise the result says it
		a.note(unbuilt)
	}
	if a.format == "json" {
		if err := a.printPlanJSON(plan); err != nil {
			return err
		}
	}
	a.rememberDeploy(ctx, r) // the leader goes on even if this command is interrupted
	return r.withBuildAdvice(a.deployStack(ctx, r, plan, running))
}

// deployStack hands a stack to the leader, or deploys it from here if the leader cannot, and reports the result.
func (a *app) deployStack(ctx context.Context, r *stackRequest, plan *skep.StackPlan, flags deployFlags) error {
	w := a.newDeployWatch(r.Name, flags.waitFlags)
	w.omissions, w.everyday, w.commandBegan = r.omissions(plan), flags.everyday, flags.began
	w.selected = r.Targets
	var history *skep.ListStackRevisionsResponse
	if flags.atomic {
		var err error
		if history, err = r.facts.history(); err != nil {
			return fmt.Errorf("--atomic: %w", err)
		}
	}
	record := &skep.StackRecord{Id: rand.Text(), Message: flags.message, Restores: r.restores}
	submit := w.submit
	if flags.backup {
		submit = w.submitWithBackup
	}
	response, err := submit(ctx, r, plan, record, flags)
	switch {
	case err != nil:
		return err
	case response.DeployId == "":
		local, err := a.newLocalDeploy(ctx, r, plan, record, flags.options(), response, history)
		if err != nil {
			return err
		}
		w.local = local
		w.warnOfLocalDeploy(response, flags)
		return w.follow(ctx, record.Id, flags.detach && !flags.atomic)
	case response.DeployId != record.Id:
		w.say("Attaching to the running deploy of the same files")
	}
	if flags.detach && flags.atomic {
		return w.announce(ctx, response.DeployId)
	}
	return w.follow(ctx, response.DeployId, flags.detach)
}

// submit sends the stack until the leader has taken it.
func (w *deployWatch) submit(ctx context.Context, r *stackRequest, plan *skep.StackPlan, record *skep.StackRecord, flags deployFlags,
) (response *skep.ApplyStackResponse, _ error) {
	options := r.options()
	options.Record, options.Deploy = record, flags.options()
	options.Deploy.NoteHashes = r.notes.current
	options.Deploy.BuildVariables = r.buildVariables
	options.Deploy.Files = r.Copied
	if r.rollback { // the user has confirmed this plan
		options.Revisions = map[string]string{}
		for _, s := range deploy.NewRecord(record.Id, r.files(), options.Deploy, plan, w.began).Services {
			options.Revisions[s.Name] = s.Revision
		}
	}
	deadline := time.Now().Add(max(flags.timeout, minPatience))
	var nextAttempt time.Time
	err := w.await(ctx, func(ctx context.Context) (_ step, err error) {
		if !time.Now().Before(nextAttempt) {
			options.Deploy.WaitingSince = w.waitingSince
			if response, err = sendStack(ctx, skep.StacksClient.Apply, r, options); response.GetWaitsFor() == "" {
				return step{reached: true}, err
			}
			w.waitingSince = response.WaitingSince
			if response.Migration != "" {
				nextAttempt = time.Now().Add(migrationInterval)
			}
		}
		if time.Now().After(deadline) {
			return step{}, w.errNotTaken(response, flags)
		}
		return step{text: "waiting for " + response.WaitsFor, timeout: deadline}, nil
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
	return exitf(ExitTimeout, "timed out after %s waiting for %s; nothing was deployed\n%s", flags.timeout, escape.Line(response.WaitsFor), advice)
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
	if flags.atomic && flags.detach {
		text = "this command runs the deploy itself, so it waits despite --detach"
	}
	w.warn(text + ": " + response.Reason)
}
