package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/access/redact"
	"skep/internal/machine/hostsetup"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

func newNodeAddCommand(a *command.App) *cobra.Command {
	s := &hostSetup{App: a}
	c := &cobra.Command{
		Use: "add ssh://USER@HOST", Short: "Install Skep on a host, and join it to the swarm", Args: command.Arguments(1, 1),
		Long: `Install Skep on a host, join it to the swarm, and check the network between it and
the other nodes. The node stays paused, and is not made a manager, until it passes.

` + setupHelp,
		Example: "  swarmctl node add ssh://root@w1.example.com --install-docker\n  swarmctl node add ssh://root@m2.example.com --manager",
	}
	s.register(c.Flags())
	manager := c.Flags().Bool("manager", false, "Make the node a manager, and add it to the context")
	c.RunE = func(c *cobra.Command, args []string) error {
		if s.userPort && !*manager {
			return command.UsageError(c, errors.New("--user-port needs --manager, because only managers serve users"))
		}
		if err := s.setHost(args[0]); err != nil {
			return err
		}
		defer a.Conn.ShareSSH()()
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		if err := s.prepareJoin(c.Context(), control); err != nil {
			return err
		}
		if err := s.install(c.Context(), a.Conn.Target.Context); err != nil {
			return err
		}
		if s.announce("Check the network"); s.dryRun {
			if err := s.openUserPort(c.Context()); err != nil {
				return err
			}
			fmt.Fprintln(s.Out, "Dry run: nothing was changed.")
			return nil
		}
		return s.admit(c.Context(), control, *manager)
	}
	return c
}

// prepareJoin finds out how to join the swarm, and surveys the host. Every node joins as a worker, so that no
// manager token is stored on a host, and a node that the others cannot reach never counts towards the quorum.
func (s *hostSetup) prepareJoin(ctx context.Context, control api.ControlClient) error {
	cluster, err := clusterFinder(control).Find(ctx, clusterName)
	if err != nil {
		return err
	}
	token := cluster.GetRootCa().GetJoinTokens().GetWorker()
	if token == redact.Hidden {
		return model.Errorf(model.Denied, "adding a node needs the admin role")
	}
	r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return err
	}
	s.options.Join = hostsetup.Swarm{ID: cluster.Id, Addr: joinAddr(r.Nodes), Token: token}
	s.options.Firewall = state.Firewall(cluster.GetSpec())
	s.options.Encryption = state.EncryptionOf(cluster.GetSpec()) != state.EncryptionOff
	s.joining = control
	return s.survey(ctx)
}

// listEngines follows each survey, so that an engine that has joined just before is not taken for a removed one.
func (s *hostSetup) listEngines(ctx context.Context) error {
	r, err := s.joining.ListNodes(ctx, &api.ListNodesRequest{})
	s.options.Join.Nodes = nil
	for _, n := range r.GetNodes() {
		if model.HasRuntime(n, model.RuntimeContainer) {
			s.options.Join.Nodes = append(s.options.Join.Nodes, hostsetup.Node{ID: n.Id, Name: command.NodeName(n), Lost: model.NodeLost(n)})
		}
	}
	return err
}

// readmit lets the host connect again, if a restored swarm lists its node and refuses it.
func (s *hostSetup) readmit(ctx context.Context) error {
	isHostAndDown := func(n hostsetup.Node) bool { return n.ID == s.host.EngineNodeID && n.Lost }
	if !slices.ContainsFunc(s.options.Join.Nodes, isHostAndDown) {
		return nil
	}
	maintenance, err := s.Conn.Maintenance()
	if err != nil {
		return err
	}
	r, err := maintenance.ReadmitNode(ctx, &skep.ReadmitNodeRequest{NodeId: s.host.EngineNodeID})
	if r.GetReadmitted() {
		s.announce("Admit node " + s.host.Name + " again, which was removed after the restored backup")
	}
	if status.Code(err) == codes.Unimplemented { // such a leader has withdrawn no node
		return nil
	}
	return err
}

// admit checks the network of the node that has joined, and then activates it and gives it its role.
func (s *hostSetup) admit(ctx context.Context, control api.ControlClient, manager bool) error {
	n, err := s.awaitReady(ctx, control)
	if err != nil {
		return err
	}
	check, err := s.checkNetwork(ctx, n)
	if err != nil {
		return err
	}
	if err := servicecmd.PrintNetworkCheck(s.App.Console, check); err != nil {
		return err
	}
	// The engine was drained until it was paired, which the check has waited for.
	if n, err = currentNode(ctx, control, n); err != nil {
		return err
	}
	name := command.NodeName(n)
	argument := escape.Argument(name)
	for _, old := range s.options.Join.Nodes {
		if old.Name == name && old.ID != n.Id {
			argument = n.Id
			s.Warn(fmt.Sprintf("a node that is down is also named %s: if it is gone for good, run 'swarmctl node rm %s'", name, old.ID))
		}
	}
	links := slices.DeleteFunc(check.Links, func(l *skep.ProbedLink) bool { return l.FromNodeId != n.Id && l.ToNodeId != n.Id })
	switch {
	case slices.ContainsFunc(links, netfault.Broken):
		if n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE {
			if err := s.RunCommand(ctx, "node", "pause", n.Id); err != nil {
				return err
			}
		}
		return command.Exitf(command.ExitFailed, "node %s has joined, but cannot carry traffic, so it is paused\n"+
			"Repair the network, and run this command again.", name)
	case len(links) == 0:
		return fmt.Errorf("node %s has joined, but no other node could check its network: start swarmd with --engine on one", name)
	}
	switch n.GetSpec().GetAvailability() {
	case api.NodeSpec_PAUSE:
		s.announce("swarmctl node activate " + argument)
		if err := s.RunCommand(ctx, "node", "activate", n.Id); err != nil {
			return err
		}
	case api.NodeSpec_DRAIN:
		s.Warn(fmt.Sprintf("node %s gets no tasks until you run 'swarmctl node activate %s'", name, argument))
	}
	if manager {
		s.announce("swarmctl node promote " + name)
		if err := s.promote(ctx, control, n); err != nil {
			return err
		}
		if err := s.joinContext(); err != nil {
			return fmt.Errorf("node %s is a manager, but is not in the context: %w", name, err)
		}
	}
	fmt.Fprintf(s.Out, "\nNode %s is in the swarm.\n", escape.Line(name))
	noteReplicasTogether(ctx, s.App)
	if err := s.openUserPort(ctx); err != nil {
		return err
	}
	s.explainUnused(ctx, control, n, argument)
	return nil
}

// explainUnused says how to put a project on n, unless it runs one, as after a repeated command. It is only advice, so a
// failure prints nothing.
func (s *hostSetup) explainUnused(ctx context.Context, control api.ControlClient, n *api.Node, argument string) {
	listed, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{NodeIds: []string{n.Id}}})
	isReplicaOfProject := func(t *api.Task) bool { return state.InProject(t) && t.Slot > 0 && model.Wanted(t.DesiredState) }
	if err != nil || slices.ContainsFunc(listed.Tasks, isReplicaOfProject) {
		return
	}
	fmt.Fprintf(s.Out, "No project uses it yet. Put a new one there with 'swarmctl up --node %[1]s',\n"+
		"or a deployed one with 'swarmctl stack move PROJECT --to %[1]s'.\n", argument)
}

// promote waits until n can vote, also if an earlier run has requested that.
func (s *hostSetup) promote(ctx context.Context, control api.ControlClient, n *api.Node) error {
	if n.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER {
		if err := setRole(ctx, control, n, api.NodeRole_MANAGER); err != nil {
			return err
		}
	}
	const goal = "to become a voting manager, for which the other managers must reach its TCP port 4242"
	return awaitRole(ctx, s.App, control, n, command.WaitFlags{Timeout: 5 * time.Minute}, goal, promotionStep)
}

// checkNetwork returns the first network check in which n takes part.
func (s *hostSetup) checkNetwork(ctx context.Context, n *api.Node) (*skep.CheckNetworkResponse, error) {
	conn, err := s.Conn.Dial()
	if err != nil {
		return nil, err
	}
	var check *skep.CheckNetworkResponse
	err = s.Poller.Await(ctx, command.Operation{
		Name: command.NodeName(n), What: "node " + command.NodeName(n) + " to take part in a network check", See: "swarmctl network check",
		Flags: command.WaitFlags{Timeout: 3 * time.Minute}, Interval: 2 * time.Second,
		Poll: func(ctx context.Context) (_ output.Step, err error) {
			check, err = skep.NewNetworkChecksClient(conn).CheckNetwork(ctx, &skep.CheckNetworkRequest{})
			for _, probed := range check.GetNodes() {
				if probed.NodeId == n.Id && probed.Error == "" {
					return output.Step{Text: "is checked", Reached: true}, nil
				} else if probed.NodeId == n.Id {
					return output.Step{Text: probed.Error}, nil
				}
			}
			return output.Step{Text: "not checked yet"}, err
		},
	})
	return check, err
}
