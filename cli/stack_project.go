package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
)

// describeSwarm returns what the swarm has of a project.
func (a *app) describeSwarm(ctx context.Context, facts *swarmFacts) (compose.Swarm, error) {
	stack := facts.stack
	swarm := compose.Swarm{Remote: a.conn.isRemote()}
	control, err := a.conn.control()
	if err != nil {
		return swarm, err
	}
	if !swarm.Remote {
		if swarm.Node, err = facts.localNode(); err != nil {
			return swarm, err
		}
	}
	nodes, err := facts.nodes()
	if err != nil {
		return swarm, err
	}
	swarm.SeveralMachines = len(nodes) > 1
	swarm.NodesByName = nodesByName(nodes)
	swarm.Requested = facts.requestedNode
	if swarm.Services, err = facts.specs(); err != nil {
		return swarm, err
	}
	configs, err := control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{Labels: stackFilter(stack)}})
	if err != nil {
		return swarm, err
	}
	swarm.Configs = configs.GetConfigs()
	listed, err := skep.NewVolumeClaimsClient(a.conn.grpc).ListClaims(ctx, &skep.ListClaimsRequest{MountsOfStack: stack})
	if err != nil {
		return swarm, err
	}
	swarm.Claims, swarm.Stored = listed.GetClaims(), listed.GetMounts()
	swarm.Machines = usableMachines(listed.GetMachines(), nodes)
	// The audit log records denials, so a deploy user does not ask for the volumes.
	if rights := facts.rights(); rights != nil && rights.Role == skep.Rights_DEPLOY {
		return swarm, nil
	}
	volumes, err := skep.NewLocalVolumesClient(a.conn.grpc).ListLocalVolumes(ctx, &skep.ListLocalVolumesRequest{ForStack: stack})
	if status.Code(err) == codes.PermissionDenied {
		return swarm, nil
	}
	a.explainSilence(facts, volumes)
	for _, v := range volumes.GetVolumes() {
		swarm.Volumes = append(swarm.Volumes, v.Name)
	}
	return swarm, err
}

// localNodeID returns the ID of the node on this machine. It waits while a new machine is being paired, because that
// changes the ID, and a service that is pinned to the first one would never start.
func (a *app) localNodeID(ctx context.Context) (string, error) {
	client, err := a.conn.local()
	if err != nil {
		return "", err
	}
	const patience, usualTime, interval = 15 * time.Second, 3 * time.Second, 100 * time.Millisecond
	limit, slow := time.After(patience), time.After(usualTime)
	for {
		node, err := client.Status(ctx, &skep.StatusRequest{})
		if !node.GetAwaitsPairing() {
			a.conn.node = node
			return node.GetNodeId(), err
		}
		select {
		case <-time.After(interval): // the next call notices a cancellation
		case <-slow:
			fmt.Fprintf(a.Err, "Waiting up to %s for this machine's Docker Engine to join the swarm\n", patience-usualTime)
		case <-limit:
			a.warn("this machine's Docker Engine has not joined the swarm, so a service that mounts a folder of the project cannot start; " +
				"see 'swarmctl cluster health' before you deploy one")
			return node.GetNodeId(), nil
		}
	}
}

// withProjectName lets a command do without its argument STACK in the folder of a Compose project.
func withProjectName(c *cobra.Command) *cobra.Command {
	verb, argument, _ := strings.Cut(c.Use, " ")
	c.Use = verb + " [" + argument + "]"
	check, run, name := c.Args, c.RunE, ""
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			if name = compose.ProjectName(compose.Options{Env: os.Environ()}); name != "" {
				return nil
			}
		}
		return check(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			args = []string{name}
		}
		return run(c, args)
	}
	return c
}
