package clustercmd

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/state"
	"skep/internal/sys/flagname"
)

const encryptionUsage = "Encrypt the traffic between machines with WireGuard, even over a VPN (disable with --encryption=false)"

func newClusterUpdateCommand(a *command.App) *cobra.Command {
	var f clusterFlags
	c := &cobra.Command{
		Use: "update [NAME] [flags]", Short: "Update the swarm's settings", Args: command.Arguments(0, 1),
		Example: `  swarmctl cluster update --heartbeatperiod 2s
  swarmctl cluster update --rotate-join-token worker
  swarmctl cluster update --autolock
  swarmctl cluster update --local-data hold
  swarmctl cluster update --image-prune
  swarmctl cluster update --firewall
  swarmctl cluster update --default-mtu 1420
  swarmctl cluster update --external-ca protocol=cfssl,url=https://ca.example.com/sign,cacert=root.pem`,
	}
	f.register(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		cluster, err := clusterFinder(control).Find(c.Context(), clusterArg(args))
		if err != nil {
			return err
		}
		rotation, err := f.rotation()
		if err != nil {
			return err
		}
		spec := proto.CloneOf(cluster.GetSpec())
		if spec == nil {
			spec = &api.ClusterSpec{}
		}
		if err := f.apply(c, spec); err != nil {
			return err
		}
		// A new swarm has these settings already, and a setup script that asks for them must not fail.
		namesDefault := slices.ContainsFunc([]string{"local-data", "firewall", "encryption"}, c.Flags().Changed)
		if rotation == nil && !namesDefault && proto.Equal(spec, cluster.Spec) {
			return command.UsageError(c, errors.New("no changes detected"))
		}
		was := cluster.GetSpec().GetEncryptionConfig().GetAutoLockManagers()
		updated, err := updateCluster(c.Context(), control, cluster, spec, rotation)
		if err != nil {
			return err
		}
		logOptions := func(s *api.ClusterSpec) []string {
			return output.SortedKeys(s.GetTaskDefaults().GetLogDriver().GetOptions())
		}
		a.Warn(command.DroppedWarning("log-opt", "", logOptions(cluster.Spec), logOptions(spec))...)
		fmt.Fprintln(a.Out, updated.Id)
		if c.Flags().Changed("heartbeat-tick") || c.Flags().Changed("election-tick") {
			fmt.Fprintf(a.Err, "Raft ticks in effect: %s.\n", raftTicks(updated.GetSpec().GetRaft()))
		}
		if c.Flags().Changed("firewall") {
			a.Warn(firewallWarnings(c.Context(), a, f.firewall)...)
		}
		if c.Flags().Changed("encryption") {
			fmt.Fprintln(a.Err, "The machines change over pair by pair. 'swarmctl network check' shows which pairs are encrypted.")
		}
		is := updated.GetSpec().GetEncryptionConfig().GetAutoLockManagers()
		if is && (!was || f.rotateUnlockKey) {
			return printUnlockKey(c.Context(), a, false)
		}
		return nil
	}
	return c
}

// updateCluster writes spec. It fails if the cluster has changed since c was read.
func updateCluster(ctx context.Context, control api.ControlClient, c *api.Cluster, spec *api.ClusterSpec, rotation *api.KeyRotation) (*api.Cluster, error) {
	r, err := control.UpdateCluster(ctx, &api.UpdateClusterRequest{
		ClusterId: c.Id, ClusterVersion: c.GetMeta().GetVersion(), Spec: spec, Rotation: rotation})
	return r.GetCluster(), err
}

// clusterFlags are the flags of cluster update.
type clusterFlags struct {
	history                                    int64
	expiry, heartbeat                          time.Duration
	logDriver, localData, imageQuota           string
	logOptions                                 *map[string]string
	externalCAs                                []string
	autolock, imagePrune, firewall, encryption bool
	snapshotInterval, keepSnapshots, entries   uint64
	heartbeatTick, electionTick, defaultMTU    uint32
	rotate                                     []string
	rotateUnlockKey                            bool
}

func (f *clusterFlags) register(c *cobra.Command) {
	flags := c.Flags()
	flags.Int64Var(&f.history, "taskhistory", 0, "Keep `N` finished tasks per slot")
	flags.DurationVar(&f.heartbeat, "heartbeatperiod", 0, "`TIME` between node heartbeats; a node that misses three is down")
	flags.DurationVar(&f.expiry, "certexpiry", 0, "Validity `TIME` of node certificates (minimum 1h)")
	flags.StringVar(&f.logDriver, "log-driver", "", "Default logging `DRIVER` for tasks")
	flags.StringVar(&f.localData, "local-data", "",
		"`POLICY` for a task whose local volume is on a node that cannot run it: hold (wait) or leave-behind")
	flags.BoolVar(&f.imagePrune, "image-prune", false,
		"Prune images daily and when a disk passes 80% (disable with --image-prune=false)")
	flags.BoolVar(&f.firewall, "firewall", false,
		"Admit only the swarm's nodes to the ports of overlay networks (disable with --firewall=false)")
	flags.BoolVar(&f.encryption, "encryption", false, encryptionUsage)
	flags.StringVar(&f.imageQuota, "image-quota", "", "`SIZE` of the images that the deploy role may ship per stack (10GiB by default)")
	flags.Uint32Var(&f.defaultMTU, "default-mtu", 0,
		"Largest packet, in `BYTES`, that new overlay networks send between nodes; 0 for Docker's 1500")
	f.logOptions = command.PairsFlag(flags, "log-opt", "", "Option `KEY=VALUE` for the default logging driver")
	flags.BoolVar(&f.autolock, "autolock", false, "Require the unlock key to start a manager (disable with --autolock=false)")
	flags.StringArrayVar(&f.externalCAs, "external-ca", nil, "External `CA` that signs node certificates: protocol=cfssl,url=URL[,cacert=FILE][,KEY=VALUE]; empty to remove")
	flags.Uint64Var(&f.snapshotInterval, "snapshot-interval", 0, "Take a raft snapshot every `N` log entries")
	flags.Uint64Var(&f.keepSnapshots, "keep-snapshots", 0, "Keep `N` additional raft snapshots")
	flags.Uint64Var(&f.entries, "keep-entries", 0, "Keep `N` log entries before a snapshot for slow followers")
	flags.Uint32Var(&f.heartbeatTick, "heartbeat-tick", 0, "Send a raft heartbeat every `N` ticks of 80 ms (1 to a tenth of --election-tick)")
	flags.Uint32Var(&f.electionTick, "election-tick", 0, "Start an election after `N` ticks of 80 ms without a leader (10 to 250); raise for slow links or hosts")
	flags.StringSliceVar(&f.rotate, "rotate-join-token", nil, "Rotate the join token for `ROLE` (worker or manager)")
	flags.BoolVar(&f.rotateUnlockKey, "rotate-unlock-key", false, "Rotate the unlock key and print the new one")
	flagname.AddAliases(flags, map[string]string{
		"task-history-limit":   "taskhistory",
		"dispatcher-heartbeat": "heartbeatperiod",
		"cert-expiry":          "certexpiry",
		"max-snapshots":        "keep-snapshots",
	})
}

// applyLogDriver drops the options of another driver. An engine starts no task with an option that its driver lacks.
func (f *clusterFlags) applyLogDriver(driver *api.Driver) {
	if driver.Name != f.logDriver {
		driver.Name, driver.Options = f.logDriver, *f.logOptions
	}
}

// apply copies the flags that were set into spec.
func (f *clusterFlags) apply(c *cobra.Command, spec *api.ClusterSpec) error {
	raft := func() *api.RaftConfig { return command.OrNew(&spec.Raft) }
	localData := map[string]string{state.LocalDataLabel: f.localData}
	imagePrune := map[string]string{state.ImagePruneLabel: strconv.FormatBool(f.imagePrune)}
	firewall := map[string]string{state.FirewallLabel: strconv.FormatBool(f.firewall)}
	encryption := map[string]string{state.WireGuardLabel: strconv.FormatBool(f.encryption)}
	for flag, set := range map[string]func(){
		"encryption":        func() { command.EditLabels(&command.OrNew(&spec.Annotations).Labels, encryption, nil) },
		"firewall":          func() { command.EditLabels(&command.OrNew(&spec.Annotations).Labels, firewall, nil) },
		"local-data":        func() { command.EditLabels(&command.OrNew(&spec.Annotations).Labels, localData, nil) },
		"image-prune":       func() { command.EditLabels(&command.OrNew(&spec.Annotations).Labels, imagePrune, nil) },
		"default-mtu":       func() { f.applyDefaultMTU(&command.OrNew(&spec.Annotations).Labels) },
		"taskhistory":       func() { command.OrNew(&spec.Orchestration).TaskHistoryRetentionLimit = f.history },
		"heartbeatperiod":   func() { command.OrNew(&spec.Dispatcher).HeartbeatPeriod = durationpb.New(f.heartbeat) },
		"certexpiry":        func() { command.OrNew(&spec.CaConfig).NodeCertExpiry = durationpb.New(f.expiry) },
		"log-driver":        func() { f.applyLogDriver(command.OrNew(&command.OrNew(&spec.TaskDefaults).LogDriver)) },
		"log-opt":           func() { command.OrNew(&command.OrNew(&spec.TaskDefaults).LogDriver).Options = *f.logOptions },
		"autolock":          func() { command.OrNew(&spec.EncryptionConfig).AutoLockManagers = f.autolock },
		"snapshot-interval": func() { raft().SnapshotInterval = f.snapshotInterval },
		"keep-snapshots":    func() { raft().KeepOldSnapshots = f.keepSnapshots },
		"keep-entries":      func() { raft().LogEntriesForSlowFollowers = f.entries },
		"heartbeat-tick":    func() { raft().HeartbeatTick = f.heartbeatTick },
		"election-tick":     func() { raft().ElectionTick = f.electionTick },
	} {
		if c.Flags().Changed(flag) {
			set()
		}
	}
	if c.Flags().Changed("image-quota") {
		size, err := command.ParseBytes(f.imageQuota)
		if err != nil {
			return fmt.Errorf("--image-quota: %w", err)
		}
		command.EditLabels(&command.OrNew(&spec.Annotations).Labels, map[string]string{state.ImageQuotaLabel: fmt.Sprint(size)}, nil)
	}
	if !c.Flags().Changed("external-ca") {
		return nil
	}
	cas, err := parseExternalCAs(f.externalCAs)
	if err == nil {
		command.OrNew(&spec.CaConfig).ExternalCas = cas
	}
	return err
}

func (f *clusterFlags) applyDefaultMTU(labels *map[string]string) {
	if f.defaultMTU == 0 {
		delete(*labels, state.DefaultMTULabel)
		return
	}
	command.EditLabels(labels, map[string]string{state.DefaultMTULabel: fmt.Sprint(f.defaultMTU)}, nil)
}

// rotation returns the keys to rotate, or nil if there are none.
func (f *clusterFlags) rotation() (*api.KeyRotation, error) {
	if len(f.rotate) == 0 && !f.rotateUnlockKey {
		return nil, nil //nolint:nilnil // nil means no rotation
	}
	rotation := &api.KeyRotation{ManagerUnlockKey: f.rotateUnlockKey}
	for _, role := range f.rotate {
		switch role {
		case "worker":
			rotation.WorkerJoinToken = true
		case "manager":
			rotation.ManagerJoinToken = true
		default:
			return nil, fmt.Errorf("--rotate-join-token: invalid role %q: choose worker or manager", role)
		}
	}
	return rotation, nil
}

// parseExternalCAs parses the values of --external-ca, skipping empty ones.
func parseExternalCAs(values []string) ([]*api.ExternalCA, error) {
	var cas []*api.ExternalCA
	for _, v := range values {
		if v == "" {
			continue
		}
		ca, err := parseExternalCA(v)
		if err != nil {
			return nil, fmt.Errorf("--external-ca: %w", err)
		}
		cas = append(cas, ca)
	}
	return cas, nil
}

// parseExternalCA parses the CSV record "protocol=cfssl,url=URL[,cacert=FILE][,KEY=VALUE]".
func parseExternalCA(v string) (*api.ExternalCA, error) {
	const form = "protocol=cfssl,url=https://HOST/PATH[,cacert=FILE][,KEY=VALUE]"
	fields, err := csv.NewReader(strings.NewReader(v)).Read()
	if err != nil {
		return nil, fmt.Errorf("%q is not %s: %w", v, form, err)
	}
	ca := &api.ExternalCA{}
	protocol := ""
	for _, field := range fields {
		key, value, ok := strings.Cut(field, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not KEY=VALUE; use %s", field, form)
		}
		switch strings.ToLower(key) {
		case "protocol":
			protocol = value
		case "url":
			ca.Url = value
		case "cacert":
			if ca.CaCert, err = readPEMFile(value); err != nil {
				return nil, fmt.Errorf("read cacert: %w", err)
			}
		default:
			if ca.Options == nil {
				ca.Options = map[string]string{}
			}
			ca.Options[key] = value
		}
	}
	switch {
	case !strings.EqualFold(protocol, "cfssl"):
		return nil, fmt.Errorf("unsupported protocol %q; use %s", protocol, form)
	case !strings.HasPrefix(ca.Url, "https://"):
		return nil, fmt.Errorf("url %q does not begin with https://; use %s", ca.Url, form)
	}
	return ca, nil
}
