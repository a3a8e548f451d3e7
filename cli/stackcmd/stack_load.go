package stackcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
)

// loadFlags select the files of a stack and how they are read.
type loadFlags struct {
	files, envFiles, profiles  []string
	compose, ignoreUnsupported bool
	// keepHostSettings exempts those from ignoreUnsupported.
	keepHostSettings bool
	// Only plan and deploy have these flags.
	send, acceptedLosses []string
	// targets holds the services that a project command names.
	targets []string
	noDeps  bool
}

// register adds the flags, and the rule that only a project can do without the argument STACK.
func (f *loadFlags) register(c *cobra.Command) {
	set := c.Flags()
	set.StringSliceVarP(&f.files, "compose-file", "c", nil,
		"Compose `FILE`, or - for standard input; later files override earlier ones")
	set.BoolVar(&f.compose, "compose", false,
		"Read a project as 'docker compose' does; FILE and STACK are then optional")
	set.StringArrayVar(&f.envFiles, "env-file", nil, "Read variables from `FILE`, in the syntax of .env")
	set.StringSliceVar(&f.profiles, "profile", nil, "Include the services with the profile `NAME`")
	set.BoolVar(&f.ignoreUnsupported, "ignore-unsupported", false,
		"With --compose, drop the settings that a swarm lacks, and also devices and other host settings")
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 { // check asks for the name of a stack that is no project
			return nil
		}
		return stackArguments(1)(c, args)
	}
}

func (f *loadFlags) options(args []string) compose.Options {
	return compose.Options{
		Name: cmp.Or(args...), Files: f.files, Env: os.Environ(), EnvFiles: f.envFiles,
		Profiles: f.profiles, Compose: f.compose, IgnoreUnsupported: f.ignoreUnsupported, KeepHostSettings: f.keepHostSettings,
		Send: f.send, AcceptedLosses: f.acceptedLosses, Targets: f.targets, NoDeps: f.noDeps,
	}
}

// check returns the error for flags that need --compose, or that are missing without it.
func (f *loadFlags) check(c *cobra.Command, args []string) error {
	if f.compose {
		return nil
	}
	switch {
	case len(f.files) == 0:
		return command.UsageError(c, errors.New("specify a file and a name with -c FILE STACK, or add --compose for a Compose project"))
	case len(args) == 0:
		return stackArguments(1)(c, args)
	case f.ignoreUnsupported:
		return command.UsageError(c, errors.New("--ignore-unsupported needs --compose"))
	case len(f.send) > 0:
		return command.UsageError(c, errors.New("--send needs --compose"))
	}
	return nil
}

// stackFlags are the flags that stack plan and stack deploy share.
type stackFlags struct {
	loadFlags
	scope        deployclient.Scope
	images       deployclient.ImageOptions
	resolveImage string
}

func (f *stackFlags) register(c *cobra.Command) {
	f.loadFlags.register(c)
	set := c.Flags()
	set.BoolVar(&f.images.Build, "build", false, "With --compose, also build the services that name an image; a plan then builds and compares")
	set.BoolVar(&f.scope.Prune, "prune", false, "Remove services that are no longer in the files")
	set.StringArrayVar(&f.acceptedLosses, "accept-loss", nil, "With --compose, accept the loss that the plan calls `NAME`")
	set.StringArrayVar(&f.send, "send", nil, "With --compose, send the files of the read-only mount `PATH` from now on")
	set.BoolVar(&f.scope.PreserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.StringVar(&f.resolveImage, "resolve-image", "always",
		"`WHEN` to query the registry for image digests: always, required (always, or fail), changed or never")
	set.BoolVar(&f.images.SendLogins, "with-registry-auth", false, "Send your 'docker login' credentials for the images' registries to the nodes")
	set.BoolVar(&f.scope.ShowEnv, "show-env", false, "Show the values of environment variables in the plan")
}

// applyResolveImage translates --resolve-image into the options for the images.
func (f *stackFlags) applyResolveImage() error {
	switch f.resolveImage {
	case "always":
		f.images.Mode = imagechoice.Newest
	case "required":
		f.images.Mode = imagechoice.Newest
		f.images.NeedsRegistry = true
	case "changed":
		f.images.Mode = imagechoice.NewestIfChanged
	case "never":
		f.images.Mode = imagechoice.Unresolved
	default:
		return fmt.Errorf("invalid --resolve-image %q: choose %s", f.resolveImage, output.OneOf([]string{"always", "required", "changed", "never"}))
	}
	return nil
}

// loadStack is the step Load for stack plan and stack deploy. What is an error without --compose is read with it, if the
// stack was deployed that way.
func (d *deployer) loadStack(c *cobra.Command, args []string, flags stackFlags) (*deployclient.Project, error) {
	ctx, options := c.Context(), flags.options(args)
	d.fileFlag = "-c"
	if !flags.compose {
		stack, err := d.loadDockerStack(c, args, flags)
		if err == nil {
			return stack, datacmd.RefuseReplacedCopy(stack.Files)
		}
		_, wasRead := errors.AsType[*compose.Error](err)
		inputIsGone := wasRead && slices.Contains(flags.files, "-")
		if inputIsGone || !deployedAsProject(ctx, d.App, options) {
			return nil, explainInvalid(d.App, err)
		}
		options.Compose = true
	}
	project, err := d.load(ctx, deployclient.LoadOptions{Options: options})
	if err != nil {
		return nil, err
	}
	return project, d.steps.RefuseServiceAsName(ctx, project)
}

// loadDockerStack reads the files as 'docker stack deploy' does, and prints nothing.
func (d *deployer) loadDockerStack(c *cobra.Command, args []string, flags stackFlags) (*deployclient.Project, error) {
	if flags.images.Build {
		return nil, command.UsageError(c, errors.New("--build needs --compose"))
	}
	if err := flags.check(c, args); err != nil {
		return nil, err
	}
	options := flags.options(args)
	options.Stdin = d.In
	return d.steps.Load(c.Context(), deployclient.LoadOptions{Options: options})
}

// explainInvalid prints the warnings that come with the faults of files, and returns err.
func explainInvalid(a *command.App, err error) error {
	if invalid, ok := errors.AsType[*compose.Error](err); ok {
		printFileWarnings(a.Console, invalid.Warnings, output.FirstFew)
	}
	return err
}

func newStackConfigCommand(a *command.App) *cobra.Command {
	var flags loadFlags
	c := &cobra.Command{
		Use: "config [--compose] -c FILE [STACK]", Short: "Print the resolved stack",
		Long: `Print a stack as one Compose file, with variables expanded, files merged, and only
the keys that take effect. The command needs no swarm.

The output has the values of environment variables, but not the content of secrets.`,
		Example: "  swarmctl stack config -c compose.yml -c prod.yml\n  swarmctl stack config --compose -o json",
	}
	flags.register(c)
	c.Args = command.Arguments(0, 1)
	c.RunE = func(c *cobra.Command, args []string) error {
		if !flags.compose {
			args = append(args, "STACK") // the name appears only in warnings
		}
		if err := flags.check(c, args); err != nil {
			return err
		}
		options := flags.options(args)
		options.Stdin = a.In
		stack, err := compose.Load(c.Context(), options)
		if err != nil {
			return explainInvalid(a, err)
		}
		printFileWarnings(a.Console, stack.Warnings, output.JoinAll)
		if err := deployclient.CheckAlone(c.Context(), stack); err != nil {
			return err
		}
		output.PrintNotes(a.Err, append(exposureNotes(stack), specNotes(stack)...))
		for _, s := range stack.Services {
			if b := s.Build; b != nil {
				a.Warn(fmt.Sprintf("%s: its build section is not part of the output; the image comes from 'docker build %s'",
					s.Source, strings.Join(append(slices.Clone(b.Flags), b.Context), " ")))
			}
			if len(s.Loopback) > 0 {
				a.Warn(s.Source.String() + ": its loopback ports are not shown; swarmd serves them if a node with --engine can run the service")
			}
		}
		encode := stack.YAML
		if a.Format == "json" {
			encode = stack.JSON
		}
		data, err := encode()
		if err != nil {
			return err
		}
		_, err = a.Out.Write(data)
		return err
	}
	return c
}
