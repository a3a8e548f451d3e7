package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/access/redact"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

const clusterName = "default"

// NewClusterCommand returns "swarmctl cluster" and its subcommands.
func NewClusterCommand(a *command.App) *cobra.Command {
	return command.NewGroup("cluster", "Manage the swarm",
		newClusterInitCommand(a), newClusterHealthCommand(a), newClusterInspectCommand(a), newClusterListCommand(a), newClusterUpdateCommand(a),
		newClusterJoinTokenCommand(a), newClusterRotateCACommand(a), newClusterUnlockKeyCommand(a),
		newClusterUnlockCommand(a), newClusterBackupCommand(a), newClusterLeaveCommand(a),
		newClusterRebalanceCommand(a), newClusterUpgradeCommand(a))
}

func clusterFinder(control api.ControlClient) command.Finder[*api.Cluster] {
	return command.Finder[*api.Cluster]{
		Kind: "cluster",
		Name: func(c *api.Cluster) string { return c.GetSpec().GetAnnotations().GetName() },
		Get: func(ctx context.Context, id string) (*api.Cluster, error) {
			r, err := control.GetCluster(ctx, &api.GetClusterRequest{ClusterId: id})
			return r.GetCluster(), err
		},
		List: func(ctx context.Context, q command.Query) ([]*api.Cluster, error) {
			r, err := control.ListClusters(ctx, &api.ListClustersRequest{Filters: &api.ListClustersRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetClusters(), err
		},
	}
}

func newClusterListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.CommonFilters[*api.Cluster](output.SpecName, output.SpecLabels, nil)
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List clusters", Args: command.Arguments(0, 0),
		Example: "  swarmctl cluster ls\n  swarmctl cluster ls -q",
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListClusters(c.Context(), &api.ListClustersRequest{})
			if err != nil {
				return err
			}
			listing := output.Listing[*api.Cluster]{
				Filters: supported, Labels: output.SpecLabels[*api.Cluster],
				Columns: []output.Column[*api.Cluster]{
					{Title: "ID", Value: (*api.Cluster).GetId},
					{Title: "NAME", Value: func(c *api.Cluster) string { return c.GetSpec().GetAnnotations().GetName() }},
				},
			}
			return output.List(a.Console, options, r.Clusters, listing)
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func newClusterInspectCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "inspect [NAME]", Short: "Display the swarm's settings", Args: command.Arguments(0, 1),
		Example: "  swarmctl cluster inspect\n  swarmctl cluster inspect -o json",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			cluster, err := clusterFinder(control).Find(c.Context(), clusterArg(args))
			if err != nil {
				return err
			}
			if a.Format == "json" {
				return output.Inspect(a.Console, cluster, nil)
			}
			r, err := control.ListNodes(c.Context(), &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{Roles: []api.NodeRole{api.NodeRole_MANAGER}}})
			if err != nil {
				return err
			}
			rotation := fetchRotation(c.Context(), a.Conn, cluster)
			return output.Inspect(a.Console, cluster, func(s *output.Summary) { summarizeCluster(s, cluster, r.Nodes, rotation) })
		},
	}
}

// fetchRotation describes the root CA rotation in progress, or returns "" if there is none.
func fetchRotation(ctx context.Context, c *command.Connection, cluster *api.Cluster) string {
	if cluster.GetRootCa().GetRootRotation() == nil {
		return ""
	}
	insight, err := c.Insight()
	if err != nil {
		return "in progress"
	}
	h, err := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	if err != nil || h.RootRotation == nil { // the rotation may have just finished
		return "in progress"
	}
	return rotationText(h.RootRotation, true)
}

func summarizeCluster(s *output.Summary, c *api.Cluster, managers []*api.Node, rotation string) {
	spec := c.GetSpec()
	s.Line("ID", c.Id)
	s.Line("Name", spec.GetAnnotations().GetName())
	s.Linef("Task history", "%d", spec.GetOrchestration().GetTaskHistoryRetentionLimit())
	if p := spec.GetDispatcher().GetHeartbeatPeriod(); p.AsDuration() > 0 { // zero means the manager's default
		s.Line("Heartbeat period", p.AsDuration().String())
	}
	if e := spec.GetCaConfig().GetNodeCertExpiry(); e != nil {
		s.Line("Certificate validity", e.AsDuration().String())
	}
	for _, ca := range spec.GetCaConfig().GetExternalCas() {
		s.Line("External CA", ca.Url)
	}
	s.Line("Root certificate", c.GetRootCa().GetCaCertHash())
	s.Line("Root rotation", rotation)
	if r := spec.GetRaft(); r != nil {
		s.Linef("Snapshot interval", "%d", r.SnapshotInterval)
		s.Linef("Entries kept", "%d", r.LogEntriesForSlowFollowers)
		if r.HeartbeatTick != 0 || r.ElectionTick != 0 {
			s.Linef("Raft ticks", "%s", raftTicks(r))
		}
	}
	locked := "no"
	if spec.GetEncryptionConfig().GetAutoLockManagers() {
		locked = "yes"
	}
	s.Line("Autolock", locked)
	slices.SortFunc(managers, func(x, y *api.Node) int { return strings.Compare(command.NodeName(x), command.NodeName(y)) })
	for _, n := range managers {
		s.Line("Manager", strings.Join(slices.DeleteFunc([]string{command.NodeName(n), n.GetManagerStatus().GetAddr(), ManagerStatus(n)},
			func(word string) bool { return word == "" }), " "))
	}
	s.Line("Local data", state.LocalDataPolicyOf(spec.GetAnnotations()).Name())
	if state.PrunesImages(spec) {
		s.Line("Image prune", "automatic")
	}
	if state.Firewall(spec) {
		s.Line("Firewall", "on")
	}
	if state.EncryptionOf(spec) == state.EncryptionOff {
		s.Line("Encryption", "off")
	}
	if mtu, _ := state.DefaultMTU(spec); mtu != 0 {
		s.Linef("Default MTU", "%d", mtu)
	}
	s.Line("Default log driver", spec.GetTaskDefaults().GetLogDriver().GetName())
	s.Line("Join token (worker)", c.GetRootCa().GetJoinTokens().GetWorker())
	s.Line("Join token (manager)", c.GetRootCa().GetJoinTokens().GetManager())
}

func clusterArg(args []string) string {
	if len(args) == 1 {
		return args[0]
	}
	return clusterName
}

func newClusterJoinTokenCommand(a *command.App) *cobra.Command {
	var quiet, rotate bool
	c := &cobra.Command{
		Use: "join-token worker|manager", Short: "Print the command that joins a node to the swarm",
		Args: command.Arguments(1, 1), ValidArgs: []string{"worker", "manager"},
		Example: "  swarmctl cluster join-token worker\n  TOKEN=$(swarmctl cluster join-token -q worker)",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			cluster, err := clusterFinder(control).Find(c.Context(), clusterName)
			if err != nil {
				return err
			}
			manager := args[0] == "manager"
			if !manager && args[0] != "worker" {
				return fmt.Errorf("invalid role %q: choose worker or manager", args[0])
			}
			if rotate {
				rotation := &api.KeyRotation{WorkerJoinToken: !manager, ManagerJoinToken: manager}
				if cluster, err = updateCluster(c.Context(), control, cluster, cluster.Spec, rotation); err != nil {
					return err
				}
			}
			token := cluster.GetRootCa().GetJoinTokens().GetWorker()
			if manager {
				token = cluster.GetRootCa().GetJoinTokens().GetManager()
			}
			if token == redact.Hidden {
				return model.Errorf(model.Denied, "showing a join token needs the admin role")
			}
			if quiet {
				fmt.Fprintln(a.Out, token)
				return nil
			}
			nodes, err := control.ListNodes(c.Context(), &api.ListNodesRequest{})
			if err != nil {
				return err
			}
			flags := escape.Line(joinFlags(nodes.Nodes))
			byHand := flags
			if strings.HasPrefix(flags, "--engine") { // the systemd unit sets this flag itself
				byHand = "--firewall-file " + state.PackagedFirewallFile + " " + flags
			}
			fmt.Fprintf(a.Out, "SWARM_JOIN_TOKEN=%s swarmd %s\n", token, byHand)
			fmt.Fprintf(a.Err, "Under systemd, set SWARM_JOIN_TOKEN and SWARMD_OPTS=%q in /etc/default/swarmd instead, "+
				"and run 'systemctl enable --now swarmd'.\n", flags)
			return nil
		},
	}
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "Only display the token")
	c.Flags().BoolVar(&rotate, "rotate", false, "Replace the token first; nodes that have joined are not affected")
	return c
}

// joinFlags returns the swarmd flags for a new node. If the swarm has Docker Engines, the node gets one too.
func joinFlags(nodes []*api.Node) string {
	flags := "--join-addr " + joinAddr(nodes)
	if slices.ContainsFunc(nodes, func(n *api.Node) bool { return n.GetDescription() != nil && !model.RunsSwarmd(n) }) {
		return "--engine /var/run/docker.sock " + flags
	}
	return flags
}

// joinAddr returns the address of the leader, or else of a reachable manager.
func joinAddr(nodes []*api.Node) string {
	var leader, reachable, other string
	for _, n := range nodes {
		switch m := n.ManagerStatus; {
		case m.GetLeader():
			leader = m.Addr
		case m.GetReachability() == api.RaftMemberStatus_REACHABLE:
			reachable = m.Addr
		case m.GetAddr() != "":
			other = m.Addr
		}
	}
	return cmp.Or(leader, reachable, other, "MANAGER:4242")
}

// raftTicks describes the ticks in effect, and the configured ones if they were clamped.
func raftTicks(r *api.RaftConfig) string {
	heartbeat, election := model.RaftTicks(r)
	kept := fmt.Sprintf("heartbeat %d, election %d", heartbeat, election)
	if h, e := cmp.Or(r.GetHeartbeatTick(), heartbeat), cmp.Or(r.GetElectionTick(), election); h != heartbeat || e != election {
		return fmt.Sprintf("%s (clamped from %d and %d)", kept, h, e)
	}
	return kept
}
