package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/internal/access/featuregate"
	"skep/internal/machine/hostsetup"
	"skep/internal/sys/escape"
	"skep/internal/sys/version"
	"skep/model"
)

// upgrade installs a package on the machines of a swarm, and restarts their swarmds one at a time.
type upgrade struct {
	*command.App
	options hostsetup.Options
	dryRun  bool
	// before is the health report from before the first change, and health the latest one.
	before, health *skep.ClusterHealthResponse
	saved          bool
}

func newClusterUpgradeCommand(a *command.App) *cobra.Command {
	u := &upgrade{App: a}
	c := &cobra.Command{
		Use: "upgrade [ssh://USER@HOST...]", Short: "Upgrade Skep on every machine, one at a time", Args: command.Arguments(0, -1),
		Long: `Upgrade Skep on every machine over ssh, one at a time and with the leader last.
Tasks keep running, and locked managers are unlocked. Before the first manager restarts,
the swarm's state is saved in the working directory, and the key to that file is printed.
Once every manager is upgraded, only that file leads back to the earlier release.

A single manager may be several releases behind, and then comes first. If one of
several managers is, nothing changes, and the steps to take are printed.

Nothing changes unless the managers are healthy and ssh reaches every node that is up.
A node is tried at its address in the swarm, with the ssh user of the context. Name
the hosts that need another address or user.

The command stops at the first fault. After that or an interruption, run it again.`,
		Example: "  swarmctl cluster upgrade --dry-run\n  swarmctl cluster upgrade ssh://ubuntu@w1.example.com",
	}
	c.Flags().StringVar(&u.options.Package, "package", "", packageUsage)
	c.Flags().BoolVar(&u.dryRun, "dry-run", false, "Check the swarm and print the steps, without changing anything")
	c.RunE = func(c *cobra.Command, args []string) error {
		defer a.Conn.ShareSSH()()
		u.options.PackageDirs = packageDirs()
		return u.run(c.Context(), args)
	}
	return c
}

func (u *upgrade) run(ctx context.Context, urls []string) error {
	named, err := parseSSHHosts(urls)
	if err != nil {
		return err
	}
	if u.before, err = u.readHealth(ctx); err != nil {
		return err
	}
	if err := u.refuseDockerExecutor(ctx); err != nil {
		return err
	}
	if err := tooFarBehind(u.before); err != nil && len(u.before.Managers) > 1 {
		return command.Exitf(command.ExitFailed, "nothing was changed, because %s", err)
	}
	if fault := cmp.Or(managersFault(u.before), stoppedSwarmd(u.before)); fault != "" {
		return command.Exitf(command.ExitFailed, "nothing was changed, because %s: see 'swarmctl cluster health'", escape.Line(fault))
	}
	for _, p := range faults(u.before) {
		fmt.Fprintf(u.Err, "Warning: the upgrade goes on although %s.\n", escape.Line(p.What))
	}
	u.health = u.before
	up, down, err := u.swarmdNodes(ctx)
	if err != nil {
		return err
	}
	machines, err := u.findMachines(ctx, up, named)
	if err != nil {
		return err
	}
	for len(machines) > 0 {
		next := u.nextMachine(machines)
		m := machines[next]
		machines = slices.Delete(machines, next, next+1)
		if err := u.upgradeMachine(ctx, m); ctx.Err() != nil {
			return command.Exitf(command.ExitInterrupted, "interrupted at node %s; run this command again to go on", command.NodeName(m.node))
		} else if err != nil {
			return command.Exitf(command.ExitFailed, "the upgrade stopped at node %s: %s\nOnce that is repaired, run this command again.",
				command.NodeName(m.node), u.Conn.ErrorText(err))
		}
	}
	if len(down) > 0 {
		return command.Exitf(command.ExitFailed, "the upgrade leaves out the nodes that are down: %s\nOnce they are back, run this command again.",
			strings.Join(down, ", "))
	}
	if u.dryRun {
		fmt.Fprintln(u.Out, "Dry run: nothing was changed.")
		return nil
	}
	fmt.Fprintln(u.Out, "\nEvery swarmd is upgraded.")
	return nil
}

// refuseDockerExecutor returns an error if a node has last run with --executor docker. Only that executor makes a
// swarmd advertise containers: a Docker Engine advertises no runtime, and a paired node is listed as its engine.
func (u *upgrade) refuseDockerExecutor(ctx context.Context) error {
	control, err := u.Conn.Control()
	if err != nil {
		return err
	}
	nodes, err := command.NodeFinder(control).List(ctx, command.Query{})
	if err != nil {
		return err
	}
	var names []string
	for _, n := range nodes {
		if model.RunsSwarmd(n) && model.HasRuntime(n, model.RuntimeContainer) {
			names = append(names, command.NodeName(n))
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return command.Exitf(command.ExitFailed, "nothing was changed, because these nodes run with --executor docker: %s\n%s\n"+
		"If such a node is gone for good, remove it instead: swarmctl node rm NODE",
		strings.Join(names, ", "), hostsetup.DockerExecutorRemoved)
}

// tooFarBehind returns an error if a manager cannot run beside one of this release.
func tooFarBehind(h *skep.ClusterHealthResponse) error {
	for _, m := range h.Managers {
		if m.Version == "" { // the leader has not heard from it
			continue
		}
		if err := featuregate.CheckRollingUpgrade("manager "+escape.Line(cmp.Or(m.Hostname, m.NodeId)), escape.Line(m.Version)); err != nil {
			return err
		}
	}
	return nil
}

// nextMachine returns the index of the machine to upgrade now. The machines are listed with the managers first.
func (u *upgrade) nextMachine(machines []*upgradedMachine) int {
	if tooFarBehind(u.health) != nil { // an upgraded worker could not work with the only manager
		return 0
	}
	// A restart may change the leader.
	return max(0, slices.IndexFunc(machines, func(m *upgradedMachine) bool { return m.node.Id != u.health.LeaderNodeId }))
}

func (u *upgrade) upgradeMachine(ctx context.Context, m *upgradedMachine) error {
	announce := func(title string) { fmt.Fprintf(u.Out, "== %s: %s\n", command.NodeName(m.node), escape.Line(title)) }
	if announce(m.install.Title + " over " + m.server.String()); u.dryRun {
		announce("Restart swarmd, unless the package has the one that runs: " + m.version)
		return nil
	}
	// Once the package is installed, a reboot starts the new release, and the earlier one restores none of its backups.
	if version.ReleaseOf(m.version) < version.Current {
		if err := u.saveStateBefore(ctx, m); err != nil {
			return fmt.Errorf("save the swarm's state: %w", err)
		}
	}
	out, err := runStep(ctx, u.Conn, m.server, m.install)
	if err != nil {
		return err
	}
	// The swarm may have changed during the installation, and an interrupted run may have just restarted this node.
	if err := u.awaitMachine(ctx, m); err != nil {
		return err
	}
	if !hostsetup.NeedsRestart(out) {
		announce("Runs " + m.version + " already")
		return nil
	}
	if err := u.saveStateBefore(ctx, m); err != nil {
		return fmt.Errorf("save the swarm's state: %w", err)
	}
	key, err := u.unlockKeyFor(ctx, m.node)
	if err != nil {
		return fmt.Errorf("read the unlock key: %w", err)
	}
	restart := hostsetup.RestartSwarmd(key)
	announce(restart.Title)
	if _, err := runStep(ctx, u.Conn, m.server, restart); err != nil {
		return err
	}
	if err := u.awaitMachine(ctx, m); err != nil {
		return err
	}
	announce("Runs " + m.version)
	return nil
}

// saveStateBefore saves the swarm's state before the first manager changes. A later run that finds only workers to
// upgrade saves nothing, because the earlier release could not restore that file. No run replaces an existing file.
func (u *upgrade) saveStateBefore(ctx context.Context, m *upgradedMachine) error {
	if u.saved || !u.isManager(m.node) {
		return nil
	}
	u.saved = true
	fmt.Fprintln(u.Out, "== Save the swarm's state")
	return backupWithNewKey(ctx, u.App, time.Now().Format("skep-before-upgrade-20060102-150405.000")+".backup")
}

func (u *upgrade) isManager(n *api.Node) bool {
	return slices.ContainsFunc(u.health.Managers, func(m *skep.ManagerHealth) bool { return m.NodeId == n.Id })
}

// unlockKeyFor returns "" if n needs no key.
func (u *upgrade) unlockKeyFor(ctx context.Context, n *api.Node) (string, error) {
	if !u.health.Autolock || !u.isManager(n) {
		return "", nil
	}
	return fetchUnlockKey(ctx, u.App)
}

// fetchUnlockKey returns "" if the swarm has no autolock.
func fetchUnlockKey(ctx context.Context, a *command.App) (string, error) {
	conn, err := a.Conn.Dial()
	if err != nil {
		return "", err
	}
	r, err := api.NewCAClient(command.RetryingConn{ClientConnInterface: conn, Notices: a.Err}).GetUnlockKey(ctx, &api.GetUnlockKeyRequest{})
	if err != nil {
		return "", err
	}
	key, err := ca.UnlockKeyOf(r.UnlockKey)
	if err != nil || key.IsZero() {
		return "", err
	}
	return key.Reveal(), nil
}
