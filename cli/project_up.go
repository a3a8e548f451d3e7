package cli

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/api/skep"
)

// upFlags are the flags that up and plan share.
type upFlags struct {
	project projectFlags
	stack   stackFlags
	pull    string
}

func (f *upFlags) register(c *cobra.Command) {
	set, s := c.Flags(), &f.stack
	set.BoolVar(&s.build, "build", false, "Also build the services that name an image")
	set.StringVar(&f.pull, "pull", "policy", "`WHEN` an unchanged tag gets a new image: always, missing or never")
	set.BoolVar(&s.noDeps, "no-deps", false, "Leave out the dependencies of the named services")
	set.BoolVar(&s.recreate, "force-recreate", false, "Replace the tasks of the named services, or of all")
	set.BoolVar(&s.prune, "remove-orphans", false, "Remove services that are no longer in the files")
	set.StringArrayVar(&s.acceptedLosses, "accept-loss", nil, "Accept the loss that the plan calls `NAME`")
	set.StringArrayVar(&s.send, "send", nil, "Send the files of the read-only mount `PATH` from now on")
	set.BoolVar(&s.preserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.BoolVar(&s.ignoreUnsupported, "ignore-unsupported", false, "Drop the settings that a swarm lacks, and also devices and other host settings")
	set.StringVar(&s.node, "node", "", "Run a new project on `NODE`")
	f.project.register(c)
}

// applyPull translates --pull into the flags of a stack.
func (f *upFlags) applyPull() error {
	switch f.pull {
	case "", "missing", "policy":
		f.stack.resolveImage, f.stack.keepTags = resolveAlways, true
		f.stack.onlyMissing = f.pull == "missing"
	case "always":
		f.stack.resolveImage = resolveRequired
	case "never":
		f.stack.resolveImage = resolveNever
	default:
		return fmt.Errorf("invalid --pull %q: choose always, missing or never", f.pull)
	}
	return nil
}

// plan has a manager plan the given services of the project, or all.
func (f upFlags) plan(a *app, c *cobra.Command, services []string) (*stackRequest, *skep.StackPlan, error) {
	if err := f.applyPull(); err != nil {
		return nil, nil, usageError(c, err)
	}
	f.project.applyTo(&f.stack.loadFlags, services)
	r, plan, err := a.planStack(c, []string{f.project.name}, f.stack)
	if err != nil {
		return nil, nil, err
	}
	r.adaptNotes(plan)
	return r, plan, r.checkRecreation()
}

func newPlanCommand(a *app) *cobra.Command {
	flags := upFlags{stack: stackFlags{showsPlan: true}}
	c := &cobra.Command{
		Use: "plan [SERVICE…]", Short: "Show what up would change",
		Long: "Show what 'swarmctl up' would change, and which tasks it would restart.\nThe exit status is 2 if there are changes.",
		RunE: func(c *cobra.Command, args []string) error {
			r, plan, err := flags.plan(a, c, args)
			if err != nil {
				return err
			}
			defer a.noteLastBackup(plan)
			return a.showPlan(r, plan)
		},
	}
	c.Flags().BoolVar(&flags.stack.showEnv, "show-env", false, "Show the values of environment variables")
	flags.register(c)
	return c
}

func newUpCommand(a *app) *cobra.Command {
	var flags upFlags
	var running deployFlags
	c := &cobra.Command{
		Use: "up [SERVICE…]", Short: "Deploy the project, and undo that if it fails",
		Long: `Deploy the project, or some services and their dependencies, and wait until it
works. A deploy that fails is undone, unless none has succeeded yet. The leader
runs the deploy, so it goes on if this command is interrupted.`,
		Example: "  swarmctl up\n  swarmctl up --pull always --no-deps web\n  swarmctl up --pull always --backup\n  swarmctl up --prepare\n  swarmctl -f compose.yaml -f prod.yaml up",
		RunE:    func(c *cobra.Command, args []string) error { return a.up(c, flags, running, args) },
	}
	set := c.Flags()
	set.BoolP("detach", "d", false, "No effect: up always waits, and never follows the logs")
	set.Bool("wait", false, "No effect: up always waits")
	set.StringVarP(&running.message, "message", "m", "", "Record `TEXT` with the revision")
	set.BoolVar(&flags.stack.prepares, "prepare", false, "Only build, upload and pull the images; this works while Compose runs the project")
	running.registerEveryday(set)
	set.BoolVar(&running.backup, "backup", false, "Save the project's data just before the first change, for 'rollback --with-data'")
	c.MarkFlagsMutuallyExclusive("backup", "prepare")
	flags.register(c)
	return c
}

// up deploys the given services of a project, or all.
func (a *app) up(c *cobra.Command, flags upFlags, running deployFlags, services []string) error {
	running.began, flags.stack.deploys = time.Now(), true
	r, plan, err := flags.plan(a, c, services)
	if err != nil {
		return err
	}
	if flags.stack.prepares {
		return a.prepare(c.Context(), r, plan, running.waitFlags)
	}
	if running.backup {
		if err := a.checkUpdateBackup(c.Context(), r.Name); err != nil {
			return err
		}
	}
	if running.atomic, err = r.hasWorked(); err != nil {
		return err
	}
	running.up = true
	return a.deployPlan(c.Context(), r, plan, running)
}

// everydayWait returns the defaults of the project commands.
func everydayWait() deployFlags {
	var f deployFlags
	f.register(pflag.NewFlagSet("", pflag.ContinueOnError))
	f.everyday = true
	return f
}

// registerEveryday adds the one waiting flag of the project commands. In Compose, --timeout is the grace period of a stop.
func (f *deployFlags) registerEveryday(set *pflag.FlagSet) {
	*f = everydayWait()
	set.DurationVar(&f.timeout, "wait-timeout", f.timeout, "Fail after `TIME`; a plain number means seconds")
	f.timeoutFlag = set.Lookup("wait-timeout")
	f.timeoutFlag.Value = secondsValue{daysValue{f.timeoutFlag.Value}}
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
