package ipv6relay

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/network/firewall/firewallnode"
	"skep/internal/state"
)

// This file finds the ports of the engine's tasks.

// subscribe returns the engine's events from now on. The engine answers the request before its subscription is active,
// so Since makes the engine replay the events in that gap.
func (p *process) subscribe(ctx context.Context) client.EventsResult {
	return p.engine.Docker(ctx).Events(ctx, client.EventsListOptions{
		Since:   strconv.FormatInt(time.Now().Unix(), 10),
		Filters: client.Filters{}.Add("type", "container", "network").Add("event", "create", "rename", "start", "die", "destroy"),
	})
}

// listTasks replaces what the relay knows about the engine.
func (p *process) listTasks(ctx context.Context) error {
	listing, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	filters := client.Filters{}.Add("label", localengine.TaskIDLabel).Add("status", "created", "running", "paused")
	found, err := p.engine.Docker(listing).ContainerList(listing, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return err
	}
	p.bridges = dockerBridges()
	clear(p.tasks)
	for _, c := range found.Items {
		mayHavePorts := len(c.Ports) > 0 || c.State == container.StateCreated
		if !mayHavePorts || !localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		if err := p.inspect(ctx, c.ID); err != nil {
			return err
		}
	}
	return nil
}

// inspect brings the entry of one container up to date.
func (p *process) inspect(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	found, err := p.engine.Docker(ctx).ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil && !cerrdefs.IsNotFound(err) {
		return err
	}
	delete(p.tasks, id)
	c := found.Container
	t := &task{ports: portsOf(c), since: time.Now()}
	if len(t.ports) == 0 {
		return nil
	}
	mayLackIPv6 := p.listenErr != nil
	if mayLackIPv6 && !c.State.Running {
		return nil
	}
	p.tasks[id] = t
	if t.runs = c.State.Running; t.runs {
		t.pid, t.problem = taskcontainer.LocalPID(id, c.State.Pid)
	} else {
		t.since, _ = time.Parse(time.RFC3339Nano, c.Created) // without a time, it counts as abandoned
	}
	return nil
}

// portsOf returns the ports that a container has for IPv6 visitors, or is about to get. It accepts the zero value.
func portsOf(c container.InspectResponse) (ports []port) {
	if c.State == nil {
		return nil
	}
	var bindings network.PortMap
	if c.State.Running {
		bindings = c.NetworkSettings.Ports
	} else if c.State.Status == container.StateCreated && c.State.Error == "" { // otherwise another program may have the port
		bindings = c.HostConfig.PortBindings
	}
	defaults := state.DefaultPorts(c.Config.Labels[state.DefaultPortsLabel])
	for target, ofTarget := range bindings {
		for _, b := range ofTarget {
			address := cmp.Or(b.HostIP, netip.IPv6Unspecified())
			published, _ := strconv.ParseUint(b.HostPort, 10, 16) // 0 until the engine has chosen it
			if !address.Is6() || address.IsLoopback() || published == 0 {
				continue
			}
			e := entrance{protocol: string(target.Proto()), address: netip.AddrPortFrom(address.WithZone(""), uint16(published))}
			ports = append(ports, newPort(e, target.Num(), defaults))
		}
	}
	return ports
}

func newPort(e entrance, target uint16, defaults state.DefaultPorts) port {
	p := port{entrance: e, target: target}
	if !e.address.Addr().IsUnspecified() { // the files name that address
		return p
	}
	entries := []string{
		state.PortEntryText(uint32(e.address.Port()), uint32(target), e.protocol),
		state.PortEntryText(0, uint32(target), e.protocol),
	}
	p.isDefault = slices.ContainsFunc(entries, defaults.Has)
	p.isIPv4Only = slices.ContainsFunc(entries, defaults.IsIPv4Only)
	return p
}

func dockerBridges() (names []string) {
	interfaces, _ := net.Interfaces() // without them, containers count as visitors
	for _, i := range interfaces {
		if firewallnode.IsDockerBridge(i.Name) {
			names = append(names, i.Name)
		}
	}
	slices.Sort(names)
	return names
}
