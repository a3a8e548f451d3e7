package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/sys/userfile"
)

// rotationStall is how long a rotation may make no progress before healthy pending nodes are
// listed too.
const rotationStall = 10 * time.Second

// maxListedNodes limits the node names in a progress line.
const maxListedNodes = 3

func newClusterRotateCACommand(a *command.App) *cobra.Command {
	var certFile, keyFile string
	var external []string
	var cancel bool
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "rotate-ca [NAME] [flags]", Short: "Rotate the root CA", Args: command.Arguments(0, 1),
		Long: `Rotate the root CA, wait until every node has a certificate signed by the new
root, and print the root's digest.

Without flags, the swarm generates the new root. Tasks keep running. A node that
is down blocks the rotation until it returns or is removed. The join tokens
change with the root: get the new ones with 'swarmctl cluster join-token'.`,
		Example: `  swarmctl cluster rotate-ca
  swarmctl cluster rotate-ca --ca-cert root.pem --ca-key root.key
  swarmctl cluster rotate-ca --ca-cert root.pem --external-ca protocol=cfssl,url=https://ca.example.com/sign,cacert=root.pem
  swarmctl cluster rotate-ca --cancel`,
	}
	c.Flags().StringVar(&certFile, "ca-cert", "", "PEM `FILE` with the new root certificate")
	c.Flags().StringVar(&keyFile, "ca-key", "", "PEM `FILE` with the new root's key (not needed with --external-ca)")
	c.Flags().StringArrayVar(&external, "external-ca", nil, "External `CA` that signs for --ca-cert: protocol=cfssl,url=URL[,cacert=FILE][,KEY=VALUE]")
	c.Flags().BoolVar(&cancel, "cancel", false, "Cancel the rotation in progress and keep the current root")
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case cancel && (certFile != "" || len(external) > 0):
			return command.UsageError(c, errors.New("--cancel cannot be combined with --ca-cert or --external-ca"))
		case keyFile != "" && certFile == "" && !cancel:
			return command.UsageError(c, errors.New("--ca-key requires --ca-cert"))
		case certFile == "" && slices.ContainsFunc(external, func(v string) bool { return v != "" }):
			return command.UsageError(c, errors.New("--external-ca requires --ca-cert: an external CA cannot sign for a root that the swarm generates"))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		cluster, err := clusterFinder(control).Find(c.Context(), clusterArg(args))
		if err != nil {
			return err
		}
		spec := proto.CloneOf(cluster.GetSpec())
		if spec == nil {
			spec = &api.ClusterSpec{}
		}
		config := command.OrNew(&spec.CaConfig)
		if c.Flags().Changed("external-ca") {
			if config.ExternalCas, err = parseExternalCAs(external); err != nil {
				return err
			}
		}
		if keyFile != "" {
			if config.SigningCaKey, err = readPEMFile(keyFile); err != nil {
				return fmt.Errorf("--ca-key: %w", err)
			}
		}
		switch {
		case cancel && cluster.GetRootCa().GetRootRotation() == nil:
			return errors.New("nothing to cancel: no root CA rotation is in progress")
		case cancel:
			config.SigningCaCert = cluster.GetRootCa().GetCaCert()
		case certFile != "":
			if config.SigningCaCert, err = readPEMFile(certFile); err != nil {
				return fmt.Errorf("--ca-cert: %w", err)
			}
		default:
			config.ForceRotate++
		}
		updated, err := updateCluster(c.Context(), control, cluster, spec, nil)
		if err != nil {
			return err
		}
		return finishRotation(c.Context(), a, updated, waiting)
	}
	return c
}

// finishRotation waits for the rotation of c to complete and prints the new root's digest.
func finishRotation(ctx context.Context, a *command.App, c *api.Cluster, flags command.WaitFlags) error {
	rotation := c.GetRootCa().GetRootRotation()
	if rotation == nil { // the root is unchanged, or was replaced immediately
		fmt.Fprintln(a.Out, c.GetRootCa().GetCaCertHash())
		return nil
	}
	target := ca.HashOf(rotation.GetCaCert())
	if flags.Detach {
		fmt.Fprintln(a.Out, target)
		return nil
	}
	insight, err := a.Conn.Insight()
	if err != nil {
		return err
	}
	r := rotationTracker{target: target, since: time.Now()}
	err = a.Poller.Await(ctx, command.Operation{
		Name: "root certificate", What: "the root CA rotation", See: "swarmctl cluster health", Flags: flags,
		Poll: func(ctx context.Context) (output.Step, error) {
			h, err := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
			if err != nil {
				return output.Step{}, err
			}
			return r.poll(time.Now(), h)
		},
	})
	switch {
	case command.IsUnimplemented(err):
		return command.Exitf(command.ExitError,
			"the rotation has started, but this manager cannot report its progress: %s\nSee 'swarmctl cluster inspect'.", status.Convert(err).Message())
	case err == nil:
		fmt.Fprintln(a.Out, target)
	}
	return err
}

// rotationTracker follows a rotation to the root with the target digest.
type rotationTracker struct {
	target string
	// have is the number of rotated nodes; it last changed at since.
	have  uint32
	since time.Time
}

func (r *rotationTracker) poll(now time.Time, h *skep.ClusterHealthResponse) (output.Step, error) {
	p := h.GetRootRotation()
	switch {
	case p == nil && h.GetRootDigest() == r.target:
		return output.Step{Text: "all nodes rotated", Done: 1, All: 1, Reached: true}, nil
	case p == nil:
		return output.Step{}, command.Exitf(command.ExitFailed, "the rotation was cancelled: the root certificate is still %s", h.GetRootDigest())
	case p.RootDigest != r.target:
		return output.Step{}, command.Exitf(command.ExitFailed, "the rotation was superseded by a rotation to root certificate %s", p.RootDigest)
	}
	if p.Converged != r.have {
		r.have, r.since = p.Converged, now
	}
	return output.Step{Text: rotationText(p, now.Sub(r.since) >= rotationStall), Done: int(p.Converged), All: int(p.Nodes)}, nil
}

// rotationText describes a rotation's progress and lists the blocked nodes. With all, it also
// lists nodes that are merely pending.
func rotationText(p *skep.RootRotationProgress, all bool) string {
	text := fmt.Sprintf("%d/%d nodes rotated", p.Converged, p.Nodes)
	var names []string
	for _, n := range p.Waiting {
		name := cmp.Or(n.Hostname, n.NodeId)
		switch {
		case len(names) == maxListedNodes:
		case n.Reason != "":
			names = append(names, fmt.Sprintf("%s (%s)", name, n.Reason))
		case all:
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return text
	}
	text += "; waiting for " + strings.Join(names, ", ")
	if more := int(p.Nodes-p.Converged) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// readPEMFile rejects a blank file, which the API would treat as an omitted field.
func readPEMFile(path string) ([]byte, error) {
	data, err := userfile.Read(path, userfile.MaxText)
	if err == nil && strings.TrimSpace(string(data)) == "" {
		return nil, fmt.Errorf("%s is empty: expected a PEM file", path)
	}
	return data, err
}
