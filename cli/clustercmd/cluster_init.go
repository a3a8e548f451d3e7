package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/access/recoveryfile"
	"skep/internal/state"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/escape"
	"skep/model"
)

// newSwarmSettings is the command that gives a new swarm the settings that its users should have.
const newSwarmSettings = "cluster update --local-data hold --image-prune --log-driver json-file --log-opt max-size=10m --log-opt max-file=3"

const (
	afterInit = `  swarmctl proxy init                            # serve sites over HTTPS
  swarmctl up                                    # in the folder of a Compose project
  swarmctl backup init REPOSITORY --key-out FILE # nothing is backed up until then
  swarmctl notify add NAME --url-file FILE       # hear about problems
  swarmctl node add ssh://USER@HOST              # add a machine
`
	afterDrill = `  swarmctl volume restore --all                  # services with data wait for this
`
	afterRestore = afterDrill + `  swarmctl node rm --force NODE                  # for each machine that is lost
  swarmctl backup resume                         # nothing is backed up until then
`
)

func newClusterInitCommand(a *command.App) *cobra.Command {
	s := &hostSetup{App: a}
	c := &cobra.Command{
		Use: "init ssh://USER@HOST", Short: "Install Skep on a host, and start a swarm there", Args: command.Arguments(1, 1),
		Long: `Install Skep on a host, start a swarm there, and save a context for it. In the new
swarm, tasks wait for the node with their data, logs are rotated, old images are
pruned, a firewall closes the ports of overlay networks, and the traffic between
machines is encrypted. With --restore, the swarm comes from a backup instead, with
its own settings. The host may then be a surviving worker of that swarm. It keeps
its data, and its services restart.

` + setupHelp,
		Example: "  swarmctl cluster init ssh://root@m1.example.com --install-docker\n" +
			"  swarmctl cluster init ssh://ubuntu@m1.example.com --advertise-addr eth1 --dry-run",
	}
	s.register(c.Flags())
	name := c.Flags().String("name", "", "`NAME` of the context (default: the host's name)")
	recovery := c.Flags().String("restore", "", "Restore the swarm of the recovery `FILE` from 'swarmctl backup init'")
	c.Flags().StringVar(&s.options.Snapshot, "snapshot", "", "With --restore: use the backup run that made the snapshot with this `ID`")
	c.Flags().BoolVar(&s.options.Drill, "drill", false, "With --restore: run no scheduled jobs and send no notifications")
	c.Flags().BoolVar(&s.options.Firewall, "firewall", true, "Admit only the swarm's nodes to the ports of overlay networks")
	c.Flags().BoolVar(&s.options.Encryption, "encryption", true, encryptionUsage)
	c.Flags().StringSliceVar(&s.options.AddressPools, "default-addr-pool", nil,
		"`CIDR` range for the subnets of overlay networks; repeatable (default 10.0.0.0/8)")
	c.RunE = func(c *cobra.Command, args []string) error {
		if s.options.Drill && !c.Flags().Changed("restore") {
			return command.UsageError(c, errors.New("--drill needs --restore FILE"))
		}
		if c.Flags().Changed("snapshot") && (s.options.Snapshot == "" || !c.Flags().Changed("restore")) {
			return command.UsageError(c, errors.New("--snapshot needs an ID and --restore FILE"))
		}
		if err := model.CheckAddressPools(s.options.AddressPools, 0); err != nil {
			return fmt.Errorf("--default-addr-pool: %w", err)
		}
		if err := s.setHost(args[0]); err != nil {
			return err
		}
		if c.Flags().Changed("restore") {
			if slices.ContainsFunc([]string{"firewall", "encryption", "default-addr-pool"}, c.Flags().Changed) {
				return errors.New("a restored swarm has its own settings: leave out --firewall, --encryption and --default-addr-pool")
			}
			if err := s.readRecovery(*recovery); err != nil {
				return fmt.Errorf("--restore: %w", err)
			}
		}
		s.choseEncryption = c.Flags().Changed("encryption")
		defer a.Conn.ShareSSH()()
		if err := s.survey(c.Context()); err != nil {
			return err
		}
		return s.initSwarm(c.Context(), command.StoredContext{Name: cmp.Or(*name, s.host.Name), Servers: []string{s.server.String()}})
	}
	return c
}

func (s *hostSetup) readRecovery(path string) error {
	text, err := cleantext.ReadFile(path)
	if err != nil {
		return err
	}
	file, err := recoveryfile.Parse(text)
	if err != nil {
		return err
	}
	s.options.Recovery = file.Format()
	return nil
}

func (s *hostSetup) initSwarm(ctx context.Context, stored command.StoredContext) error {
	contexts, err := command.LoadContexts()
	if err != nil {
		return err
	}
	if err := addContext(contexts, stored); err != nil {
		return s.refusal(err)
	}
	survives := s.host.Survives(s.options)
	if survives && s.hasManager(ctx) {
		return s.refusal(errors.New("it is a worker whose manager still answers, and a restore would create a second swarm: " +
			"keep using that manager, or first run 'systemctl disable --now swarmd.socket swarmd' on it"))
	}
	restoredBefore := s.options.Recovery != "" && s.host.Member() && !survives
	if err := s.install(ctx, stored.Name); err != nil {
		return err
	}
	if err := s.settle(ctx); err != nil {
		return err
	}
	if err := s.openUserPort(ctx); err != nil {
		return err
	}
	if s.announce("Save the context " + stored.Name); s.dryRun {
		fmt.Fprintln(s.Out, "Dry run: nothing was changed.")
		return nil
	}
	if err := command.EditContexts(func(f *command.ContextFile) error { contexts = f; return addContext(f, stored) }); err != nil {
		return err
	}
	heading, next := "The swarm is ready.", afterInit
	if s.options.Recovery != "" {
		heading, next = "The swarm is restored, but not yet its volumes.", afterRestore
	}
	if survives {
		heading = "The swarm is restored. " + escape.Line(s.host.Name) + " has kept its data, but that of the lost machines is not restored yet."
	}
	if s.options.Drill {
		next = afterDrill
	}
	if s.options.Snapshot != "" {
		next = strings.Replace(next, "--all"+strings.Repeat(" ", 17), "--all --snapshot "+s.options.Snapshot, 1)
	}
	if restoredBefore {
		heading = "The swarm was restored by an earlier run, and nothing newer was fetched."
	}
	fmt.Fprintf(s.Out, "\n%s Next:\n", heading)
	if contexts.Current != stored.Name {
		fmt.Fprintf(s.Out, "  %-46s # commands still go to %s\n", "swarmctl context use "+stored.Name, contexts.Current)
	}
	fmt.Fprint(s.Out, next)
	command.WarnContextOverridden(s.App.Console, "SWARM_SOCKET", "SWARM_HOST", "SWARM_CONTEXT")
	return nil
}

// hasManager reports whether the host's swarmd has a session. That spares a working swarm the installation of a
// package. If it has none, 'swarmd restore' still asks each manager.
func (s *hostSetup) hasManager(ctx context.Context) bool {
	node, err := serverStatus(ctx, s.App, s.server, io.Discard) // its swarmd may be stopped
	return err == nil && node.State == skep.StatusResponse_RUNNING
}

// addContext stores a context unless it is there, and makes it the current one if there is none.
func addContext(f *command.ContextFile, stored command.StoredContext) error {
	if err := model.CheckName("context", stored.Name); err != nil {
		return fmt.Errorf("%w: choose one with --name", err)
	}
	switch old, err := f.Find(stored.Name); {
	case stored.Name == command.DefaultContext, err == nil && !slices.Contains(old.Servers, stored.Servers[0]):
		return fmt.Errorf("context %q is for another swarm: choose another name with --name", stored.Name)
	case err != nil:
		f.Contexts = append(f.Contexts, stored)
	}
	f.Current = cmp.Or(f.Current, stored.Name)
	return nil
}

// settle waits until the manager can run tasks, and gives a new swarm its settings. It leaves a swarm alone that has
// had them, because its user may have changed them since.
func (s *hostSetup) settle(ctx context.Context) error {
	isNew := s.options.Recovery == ""
	settings := newSwarmSettings
	if s.options.Firewall {
		settings += " --firewall"
	} else {
		settings += " --firewall=false"
	}
	if s.choseEncryption {
		settings += fmt.Sprintf(" --encryption=%t", s.options.Encryption)
	}
	if s.dryRun {
		if isNew {
			s.announce("swarmctl " + settings)
		}
		return nil
	}
	s.Conn.Flags = command.TargetFlags{Servers: []string{s.server.String()}}
	control, err := s.Conn.Control()
	if err != nil {
		return err
	}
	if _, err := s.awaitReady(ctx, control); err != nil || !isNew {
		return err
	}
	cluster, err := clusterFinder(control).Find(ctx, clusterName)
	if err != nil {
		return err
	}
	if _, settled := cluster.GetSpec().GetAnnotations().GetLabels()[state.ImagePruneLabel]; settled {
		return nil
	}
	s.announce("swarmctl " + settings)
	return s.RunCommand(ctx, strings.Fields(settings)...)
}
