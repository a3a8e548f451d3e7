package stackcmd

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/cli/command"
	"skep/internal/images/imagechoice"
	"skep/internal/stack/deploy/deployclient"
)

// upFlags are the flags that up and plan share.
type upFlags struct {
	project    ProjectFlags
	load       loadFlags
	scope      deployclient.Scope
	images     deployclient.ImageOptions
	pull, node string
}

func (f *upFlags) register(c *cobra.Command) {
	set := c.Flags()
	set.BoolVar(&f.images.Build, "build", false, "Also build the services that name an image")
	set.StringVar(&f.pull, "pull", "policy", "`WHEN` an unchanged tag gets a new image: always, missing or never")
	set.BoolVar(&f.load.noDeps, "no-deps", false, "Leave out the dependencies of the named services")
	set.BoolVar(&f.scope.Recreate, "force-recreate", false, "Replace the tasks of the named services, or of all")
	set.BoolVarP(&f.scope.RenewVolumes, "renew-anon-volumes", "V", false, "Like --force-recreate, with new anonymous volumes")
	set.BoolVar(&f.scope.Prune, "remove-orphans", false, "Remove services that are no longer in the files")
	set.StringArrayVar(&f.load.acceptedLosses, "accept-loss", nil, "Accept the loss that the plan calls `NAME`")
	set.StringArrayVar(&f.load.send, "send", nil, "Send the files of the read-only mount `PATH` from now on")
	set.BoolVar(&f.scope.PreserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.BoolVar(&f.load.ignoreUnsupported, "ignore-unsupported", false, "Drop the settings that a swarm lacks, and also devices and other host settings")
	set.StringVar(&f.node, "node", "", "Run a new project on `NODE`")
	f.project.register(c)
}

// applyPull translates --pull into the options for the images.
func (f *upFlags) applyPull() error {
	switch f.pull {
	case "", "policy":
		f.images.Mode = imagechoice.Keep
	case "missing":
		f.images.Mode = imagechoice.KeepDespitePolicy
	case "always":
		f.images.Mode = imagechoice.PullAlways
		f.images.NeedsRegistry = true
	case "never":
		f.images.Mode = imagechoice.PullNever
	default:
		return fmt.Errorf("invalid --pull %q: choose always, missing or never", f.pull)
	}
	return nil
}

// NewPlanCommand returns "swarmctl plan", which acts on a Compose project.
func NewPlanCommand(a *command.App) *cobra.Command {
	var flags upFlags
	c := &cobra.Command{
		Use: "plan [SERVICE…]", Short: "Show what up would change",
		Long: "Show what 'swarmctl up' would change, and which tasks it would restart.\nThe exit status is 2 if there are changes.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.applyPull(); err != nil {
				return command.UsageError(c, err)
			}
			return newDeployer(a).plan(c.Context(), flags, args)
		},
	}
	c.Flags().BoolVar(&flags.scope.ShowEnv, "show-env", false, "Show the values of environment variables")
	flags.register(c)
	return c
}

// plan shows what up would do with the given services of a project, or all.
func (d *deployer) plan(ctx context.Context, flags upFlags, services []string) error {
	project, err := d.loadProject(ctx, flags, services)
	if err != nil {
		return err
	}
	if err := warnOfWrongSwarm(ctx, d.App, project); err != nil {
		return err
	}
	warnOfWrongFolder(ctx, d.App, project)
	selection, err := d.selectServices(ctx, project, flags.scope)
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToCompare, flags.images)
	if err != nil {
		return err
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.reviewBesideCompose(planned); err != nil {
		return err
	}
	defer notePlannedBackup(d.App, planned)
	return d.showPlan(planned)
}

// NewUpCommand returns "swarmctl up", which acts on a Compose project.
func NewUpCommand(a *command.App) *cobra.Command {
	var flags upFlags
	var running deployFlags
	var prepare bool
	c := &cobra.Command{
		Use: "up [SERVICE…]", Short: "Deploy the project, and undo that if it fails",
		Long: `Deploy the project, or some services and their dependencies, and wait until it
works. A deploy that fails is undone, unless none has succeeded yet. The leader
runs the deploy, so it goes on if this command is interrupted.`,
		Example: "  swarmctl up\n  swarmctl up --pull always --no-deps web\n  swarmctl up --pull always --backup\n  swarmctl up --prepare\n  swarmctl -f compose.yaml -f prod.yaml up",
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.applyPull(); err != nil {
				return command.UsageError(c, err)
			}
			if prepare {
				return newDeployer(a).prepare(c.Context(), flags, running.WaitFlags, args)
			}
			running.backupChosen = c.Flags().Changed("backup")
			return newDeployer(a).up(c.Context(), flags, running, args)
		},
	}
	set := c.Flags()
	set.BoolP("detach", "d", false, "No effect: up always waits, and never follows the logs")
	set.Bool("wait", false, "No effect: up always waits")
	set.StringVarP(&running.message, "message", "m", "", "Record `TEXT` with the revision")
	set.BoolVar(&prepare, "prepare", false, "Only build, upload and pull the images; this works while Compose runs the project")
	running.registerEveryday(set)
	set.BoolVar(&running.backup, "backup", false, "Save the project's data first, for 'rollback --with-data' (default: for a new third-party image)")
	c.MarkFlagsMutuallyExclusive("backup", "prepare")
	flags.register(c)
	return c
}

// up deploys the given services of a project, or all.
func (d *deployer) up(ctx context.Context, flags upFlags, running deployFlags, services []string) error {
	running.began = time.Now()
	running.up = true
	project, err := d.loadProject(ctx, flags, services)
	if err != nil {
		return err
	}
	if err := refuseWrongSwarm(ctx, d.App, project); err != nil {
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
	if err := d.review(planned); err != nil {
		return err
	}
	if running.backup {
		if err := checkUpdateBackup(ctx, d.App, project.Name); err != nil {
			return err
		}
	}
	if planned.Plan.BacksUpByDefault && !running.backupChosen {
		running.backup, running.backupIsDefault = true, true
		running.backupIsRequired = planned.Plan.RequiresBackup
	}
	if running.atomic, err = hasWorked(project.Swarm); err != nil {
		return err
	}
	return d.deploy(ctx, planned, running)
}

// loadProject is the step Load for the project commands. It also selects the profiles of the given services.
func (d *deployer) loadProject(ctx context.Context, flags upFlags, services []string) (*deployclient.Project, error) {
	node, err := findRequestedNode(ctx, d.App, flags.node)
	if err != nil {
		return nil, err
	}
	flags.project.applyTo(&flags.load, services)
	options := flags.load.options([]string{flags.project.Name})
	options.Recreate = flags.scope.Recreate
	return d.load(ctx, deployclient.LoadOptions{Options: options, NodeID: node})
}

// findRequestedNode returns the ID of the node that --node names, or "" without that flag.
func findRequestedNode(ctx context.Context, a *command.App, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	control, err := a.Conn.Control()
	if err != nil {
		return "", err
	}
	n, err := command.EngineFinder(control).Find(ctx, name)
	if err != nil {
		return "", fmt.Errorf("--node: %w", err)
	}
	return n.Id, nil
}

// review fails if a project cannot be deployed as planned. Otherwise it explains the images, and words the plan's notes.
func (d *deployer) review(p *deployclient.Planned) error {
	if err := d.refuseProblems(p); err != nil {
		return err
	}
	d.steps.ExplainBareTags(p.Resolved)
	d.steps.NoteUnpinnedImages(p)
	adaptNotes(p)
	return p.CheckRecreation()
}

// reviewBesideCompose is review for a command that changes no service, and so goes on if Compose still runs the project.
func (d *deployer) reviewBesideCompose(p *deployclient.Planned) error {
	if err := d.refuseProblemsUnlessComposeRuns(p); err != nil {
		return err
	}
	d.steps.ExplainBareTags(p.Resolved)
	adaptNotes(p)
	return p.CheckRecreation()
}

// everydayWait returns the defaults of the project commands.
func everydayWait() deployFlags {
	var f deployFlags
	f.Register(pflag.NewFlagSet("", pflag.ContinueOnError))
	f.everyday = true
	return f
}

// registerEveryday adds the one waiting flag of the project commands. In Compose, --timeout is the grace period of a stop.
func (f *deployFlags) registerEveryday(set *pflag.FlagSet) {
	*f = everydayWait()
	set.DurationVar(&f.Timeout, "wait-timeout", f.Timeout, "Fail after `TIME`; a plain number means seconds")
	f.TimeoutFlag = set.Lookup("wait-timeout")
	f.TimeoutFlag.Value = secondsValue{command.DaysValue{Value: f.TimeoutFlag.Value}}
}

// secondsValue is the value of a duration flag that also accepts seconds without a unit. As in Compose, 0 is the default.
type secondsValue struct{ pflag.Value }

func (secondsValue) Type() string { return "seconds" }

func (v secondsValue) Set(text string) error {
	seconds, err := strconv.ParseUint(text, 10, 32)
	switch {
	case err != nil:
		return v.Value.Set(text)
	case seconds == 0:
		return nil
	}
	return v.Value.Set(text + "s")
}
