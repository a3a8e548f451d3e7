package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/internal/stack/compose"
)

// loadFlags select the files of a stack and how they are read.
type loadFlags struct {
	files, envFiles, profiles  []string
	compose, ignoreUnsupported bool
	// keepHostSettings exempts those from ignoreUnsupported.
	keepHostSettings bool
	// Only plan and deploy have these flags.
	send, acceptedLosses []string
	// everyday is set for a project command, and targets holds the services that it names.
	everyday bool
	targets  []string
	noDeps   bool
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
		if len(args) == 0 { // readStack asks for the name of a stack that is no project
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

// loadStack reads the files of a stack. If they are invalid, it prints their warnings. facts is nil for a command that
// needs no swarm.
func (a *app) loadStack(c *cobra.Command, args []string, f loadFlags, facts *swarmFacts) (*compose.Stack, error) {
	stack, err := a.readStack(c, args, f, facts)
	return stack, a.explainInvalid(err)
}

// explainInvalid prints the warnings that come with the faults of files, and returns err.
func (a *app) explainInvalid(err error) error {
	if invalid, ok := errors.AsType[*compose.Error](err); ok {
		a.printFileWarnings(invalid.Warnings, firstFew)
	}
	return err
}

// loadDeployable is loadStack for plan and deploy. What is an error without --compose is read with it, if the stack
// was deployed that way. flags then has it too.
func (a *app) loadDeployable(c *cobra.Command, args []string, flags *stackFlags, facts *swarmFacts) (*compose.Stack, error) {
	if flags.compose {
		return a.loadStack(c, args, flags.loadFlags, facts)
	}
	var stack *compose.Stack
	err := usageError(c, errors.New("--build needs --compose"))
	if !flags.build {
		stack, err = a.readStack(c, args, flags.loadFlags, facts)
	}
	_, wasRead := errors.AsType[*compose.Error](err)
	inputIsGone := wasRead && slices.Contains(flags.files, "-")
	if err == nil || inputIsGone || !a.deployedAsProject(c.Context(), flags.options(args)) {
		return stack, a.explainInvalid(err)
	}
	flags.compose = true
	return a.loadStack(c, args, flags.loadFlags, facts)
}

func (a *app) readStack(c *cobra.Command, args []string, f loadFlags, facts *swarmFacts) (*compose.Stack, error) {
	switch {
	case f.compose:
	case len(f.files) == 0:
		return nil, usageError(c, errors.New("specify a file and a name with -c FILE STACK, or add --compose for a Compose project"))
	case len(args) == 0:
		return nil, stackArguments(1)(c, args)
	case f.ignoreUnsupported:
		return nil, usageError(c, errors.New("--ignore-unsupported needs --compose"))
	case len(f.send) > 0:
		return nil, usageError(c, errors.New("--send needs --compose"))
	}
	var unreachable error
	swarm := func(name string) (swarm compose.Swarm) {
		if facts != nil {
			facts.stack = name
			swarm, unreachable = a.describeSwarm(c.Context(), facts)
		}
		return swarm
	}
	options := f.options(args)
	options.Stdin, options.Swarm = a.In, swarm
	networks := &swarmNetworks{ctx: c.Context(), conn: a.conn, facts: facts}
	if facts != nil {
		options.Networks = networks
	}
	stack, err := compose.Load(c.Context(), options)
	if err := cmp.Or(unreachable, networks.err); err != nil {
		return nil, err
	}
	return stack, err
}

// openStack loads a stack, prints its warnings and prepares it for the swarm.
func (a *app) openStack(c *cobra.Command, args []string, flags stackFlags) (*stackRequest, error) {
	facts := a.newSwarmFacts(c.Context(), "")
	var err error
	if facts.requestedNode, err = a.findRequestedNode(c.Context(), flags.node); err != nil {
		return nil, err
	}
	stack, err := a.loadDeployable(c, args, &flags, facts)
	if err != nil {
		return nil, err
	}
	if err := refuseReplacedCopy(stack.Files); err != nil {
		return nil, err
	}
	facts.stack = stack.Name
	r := &stackRequest{Stack: stack, flags: flags, facts: facts, requestedNode: facts.requestedNode}
	if r.control, err = a.conn.control(); err == nil {
		if err := r.refuseServiceAsName(c.Context()); err != nil {
			return nil, err
		}
		if err := a.checkSwarmChoice(c.Context(), r); err != nil {
			return nil, err
		}
		r.selectServices()
		a.nameSubject(stack.Name, stack.Files...)
		r.notes = notesOfLastSuccess(facts.storedDeploys())
		r.newExposures, err = r.findNewExposures()
	}
	if err == nil && a.conn.isRemote() {
		if err := refuseLocalPaths(stack); err != nil {
			return nil, err // the warnings would say that these services run on this machine
		}
		stack.Warnings = append(stack.Warnings, overrideWarnings(stack)...)
	}
	if flags.deploys {
		printNotes(a.Err, r.newExposures)
	}
	a.printFileWarnings(r.notes.newWarnings(stack.Warnings), firstFew)
	if err != nil || !flags.compose {
		return r, err
	}
	nodes, err := facts.nodes()
	if err != nil {
		return nil, err
	}
	warnings, err := stack.CheckEngines(nodes)
	a.printFileWarnings(r.notes.newWarnings(warnings), firstFew)
	return r, err
}

// overrideWarnings warns of an override file that the user has not named. That of the proxy is meant for the server.
func overrideWarnings(stack *compose.Stack) []compose.Warning {
	if len(stack.Discovered) < 2 || stack.Name == proxyStack {
		return nil
	}
	return []compose.Warning{{
		Source: compose.Position{File: stack.Discovered[1]},
		Message: "this file is deployed too; if it is only for development, leave it out with 'swarmctl -f " +
			filepath.Base(stack.Discovered[0]) + " up'",
	}}
}

// refuseLocalPaths returns the error for a remote swarm if the stack mounts paths of this machine.
func refuseLocalPaths(stack *compose.Stack) error {
	var mounts []string
	for _, s := range stack.Services {
		for _, p := range s.LocalPaths {
			mounts = append(mounts, fmt.Sprintf("%s: %s is on this machine", p.Source, p.Path))
		}
	}
	if len(mounts) == 0 {
		return nil
	}
	return fmt.Errorf("%s\nA remote swarm cannot bind a volume to a relative path. Remove its driver_opts, "+
		"use an absolute path on the nodes, or run swarmctl on a manager", strings.Join(mounts, "\n"))
}

// createFolders creates the missing sources of relative bind mounts, as docker compose does.
func createFolders(stack *compose.Stack) error {
	for _, s := range stack.Services {
		for _, p := range s.LocalPaths {
			if !p.Missing {
				continue
			}
			if err := os.MkdirAll(p.Path, 0o755); err != nil {
				return fmt.Errorf("%s: %w; create the folder and deploy again", p.Source, err)
			}
		}
	}
	return nil
}

func newStackConfigCommand(a *app) *cobra.Command {
	var flags loadFlags
	c := &cobra.Command{
		Use: "config [--compose] -c FILE [STACK]", Short: "Print the resolved stack",
		Long: `Print a stack as one Compose file, with variables expanded, files merged, and only
the keys that take effect. The command needs no swarm.

The output has the values of environment variables, but not the content of secrets.`,
		Example: "  swarmctl stack config -c compose.yml -c prod.yml\n  swarmctl stack config --compose -o json",
	}
	flags.register(c)
	c.Args = arguments(0, 1)
	c.RunE = func(c *cobra.Command, args []string) error {
		if !flags.compose {
			args = append(args, "STACK") // the name appears only in warnings
		}
		stack, err := a.loadStack(c, args, flags, nil)
		if err != nil {
			return err
		}
		a.printFileWarnings(stack.Warnings, every)
		if err := (&stackRequest{Stack: stack}).checkAlone(c.Context()); err != nil {
			return err
		}
		printNotes(a.Err, append(exposureNotes(stack, func(string, compose.Exposure) bool { return true }), specNotes(stack)...))
		for _, s := range stack.Services {
			if b := s.Build; b != nil {
				a.warn(fmt.Sprintf("%s: its build section is not part of the output; the image comes from 'docker build %s'",
					s.Source, strings.Join(append(slices.Clone(b.Flags), b.Context), " ")))
			}
			if len(s.Loopback) > 0 {
				a.warn(s.Source.String() + ": its loopback ports are not shown; swarmd serves them if a node with --engine can run the service")
			}
		}
		encode := stack.YAML
		if a.format == "json" {
			encode = stack.JSON
		}
		data, err := encode()
		if err == nil {
			_, err = a.Out.Write(data)
		}
		return err
	}
	return c
}
