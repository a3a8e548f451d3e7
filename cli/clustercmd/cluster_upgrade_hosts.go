package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/access/remote"
	"skep/internal/machine/hostsetup"
	"skep/internal/sys/escape"
	"skep/model"
)

// upgradedMachine is a node that runs swarmd, and the way to its host.
type upgradedMachine struct {
	node   *api.Node
	server remote.Server
	// version is the one that its swarmd has last reported.
	version string
	install hostsetup.Step
}

func parseSSHHosts(urls []string) ([]remote.Server, error) {
	hosts := make([]remote.Server, len(urls))
	for i, url := range urls {
		var err error
		if hosts[i], err = parseSSHHost(url); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// swarmdNodes returns the nodes that run swarmd and are up, managers first, and the names of those that are down.
func (u *upgrade) swarmdNodes(ctx context.Context) (up []*api.Node, down []string, _ error) {
	conn, err := u.Conn.Dial()
	if err != nil {
		return nil, nil, err
	}
	listed, err := api.NewControlClient(conn).ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, nil, err
	}
	// A listed node does not show whether it is paired, but only paired nodes have their disks measured.
	paired, err := skep.NewEngineDisksClient(conn).ListDisks(ctx, &skep.ListDisksRequest{})
	if command.IsUnimplemented(err) {
		return nil, nil, errors.New("this command needs a manager of 0.3.0 or later: " +
			"install the package on each machine yourself, and restart swarmd, as 'By hand' in the guide to upgrading says")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("list the paired nodes: %w", err)
	}
	slices.SortFunc(listed.Nodes, func(a, b *api.Node) int { return strings.Compare(command.NodeName(a), command.NodeName(b)) })
	var workers []*api.Node
	for _, n := range listed.Nodes {
		isPaired := slices.ContainsFunc(paired.Disks, func(d *skep.EngineDisk) bool { return d.NodeId == n.Id })
		switch {
		case n.ManagerStatus != nil:
			up = append(up, n)
		case !isPaired && !model.RunsSwarmd(n): // a plain Docker Engine
		case n.GetStatus().GetState() == api.NodeStatus_DOWN:
			down = append(down, command.NodeName(n))
		default:
			workers = append(workers, n)
		}
	}
	return append(up, workers...), down, nil
}

// findMachines finds the host of each node, and checks it. A host counts only if its swarmd says that it is that node.
func (u *upgrade) findMachines(ctx context.Context, nodes []*api.Node, named []remote.Server) ([]*upgradedMachine, error) {
	found := map[string]*upgradedMachine{}
	identify := func(server remote.Server) error {
		status, err := serverStatus(ctx, u.App, server, u.Err)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.Id == status.NodeId })
		if i < 0 {
			return fmt.Errorf("the swarmd at %s is not a running node of this swarm", server)
		}
		if found[status.NodeId] == nil {
			found[status.NodeId] = &upgradedMachine{node: nodes[i], server: server, version: status.Version}
		}
		return nil
	}
	for _, server := range named {
		if err := identify(server); err != nil {
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	known := u.contextHosts()
	for _, server := range known {
		_ = identify(server) // its node is listed below if nothing else leads to it
	}
	var machines []*upgradedMachine
	var missing []string
	for _, n := range nodes {
		reason := "the swarm knows no address of it"
		if server, ok := hostAtSwarmAddress(n, slices.Concat(known, named)); ok && found[n.Id] == nil {
			reason = server.String() + " is another node"
			if err := identify(server); err != nil {
				reason = err.Error()
			}
		}
		if found[n.Id] == nil {
			missing = append(missing, command.NodeName(n)+": "+escape.Line(reason))
		}
		machines = append(machines, found[n.Id])
	}
	if len(missing) > 0 {
		return nil, command.Exitf(command.ExitError, "nothing was changed, because ssh does not reach these nodes:\n  %s\n"+
			"Add the address of each to this command, as ssh://USER@HOST.", strings.Join(missing, "\n  "))
	}
	for _, m := range machines {
		if err := u.plan(ctx, m); err != nil {
			return nil, fmt.Errorf("nothing was changed, because of node %s: %w", command.NodeName(m.node), err)
		}
	}
	return machines, nil
}

// contextHosts returns the ssh servers that commands go to.
func (u *upgrade) contextHosts() []remote.Server {
	t, _ := u.Conn.Flags.Resolve(os.Getenv, command.LoadContexts) // it has worked for the connection
	return slices.DeleteFunc(t.Servers, func(s remote.Server) bool { return !s.IsHost() })
}

// hostAtSwarmAddress returns the host at the address of n, with the user and port of the first example.
func hostAtSwarmAddress(n *api.Node, examples []remote.Server) (remote.Server, bool) {
	host, _, err := net.SplitHostPort(n.GetManagerStatus().GetAddr())
	if err != nil {
		host = n.GetStatus().GetAddr()
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return remote.Server{}, false
	}
	var example remote.Server
	if len(examples) > 0 {
		example = examples[0]
	}
	return example.AtHost(addr), true
}

// serverStatus asks the swarmd of a host about itself.
func serverStatus(ctx context.Context, a *command.App, server remote.Server, notices io.Writer) (*skep.StatusResponse, error) {
	conn := &command.Connection{Flags: command.TargetFlags{Servers: []string{server.String()}}, DialContext: ctx, Notices: notices, SSH: a.Conn.SSH}
	defer conn.Release()
	local, err := conn.Local()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return local.Status(ctx, &skep.StatusRequest{})
}

func (u *upgrade) plan(ctx context.Context, m *upgradedMachine) error {
	out, err := u.Conn.RunOn(ctx, m.server, hostsetup.Shell(hostsetup.UpgradeSurveyScript), nil)
	if err != nil {
		return err
	}
	host, err := hostsetup.ParseSurvey(out, time.Now())
	if err != nil {
		return err
	}
	m.install, err = hostsetup.PlanUpgrade(host, u.options)
	return err
}
