package hostsettingsnode

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// addPortHolders adds to the reply to a survey who has some ports.
func addPortHolders(ctx context.Context, docker *client.Client, numbers []uint32, reply *skep.NodeHostReply) error {
	ports := map[uint32]bool{}
	for _, number := range numbers {
		ports[number] = true
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return fmt.Errorf("list the machine's sockets: %w", err)
	}
	// The containers are listed first, so that one which stops meanwhile does not pass for a program of the host.
	running, err := docker.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return fmt.Errorf("list the engine's containers: %w", err)
	}
	sockets, err := boundSockets(proc, ports)
	if err != nil {
		return err
	}
	reply.PortHolders = portHolders(running.Items, sockets, ports, os.Getpid())
	if len(reply.PortHolders) > 0 {
		reply.Addresses = hostAddresses()
	}
	return nil
}

// portHolders leaves out what the swarm publishes: the ports of tasks, the routing mesh, and the loopback ports that the
// process swarmd serves.
func portHolders(running []container.Summary, sockets []socket, ports map[uint32]bool, swarmd int) (holders []*skep.PortHolder) {
	running = slices.DeleteFunc(slices.Clone(running), func(c container.Summary) bool { return len(c.Names) == 0 })
	published := map[socketAddress]bool{}
	for _, c := range running {
		for _, p := range c.Ports {
			at := socketAddress{p.IP, uint32(p.PublicPort), p.Type}
			published[at] = true
			if ports[at.port] && c.Labels[taskIDLabel] == "" {
				holders = append(holders, containerHolder(at, c))
			}
		}
	}
	for _, s := range sockets {
		at := s.socketAddress
		isEngines := published[at] || s.owner.name == "dockerd" || s.owner.name == "docker-proxy"
		isServedLoopback := s.owner.pid == swarmd && s.address.IsLoopback()
		if isEngines || isServedLoopback {
			continue
		}
		if i := slices.IndexFunc(running, s.owner.runsIn); i >= 0 { // it is on the host's network
			holders = append(holders, containerHolder(at, running[i]))
			continue
		}
		program := strings.ToValidUTF8(s.owner.name, "")
		holders = append(holders, &skep.PortHolder{Address: at.address.String(), Port: at.port, Protocol: at.protocol, Program: program})
	}
	return holders
}

func containerHolder(at socketAddress, c container.Summary) *skep.PortHolder {
	return &skep.PortHolder{
		Address: at.address.String(), Port: at.port, Protocol: at.protocol,
		Container: nameOf(c), ComposeProject: cmp.Or(c.Labels[model.StackLabel], c.Labels[state.ComposeProjectLabel]),
	}
}

func (p process) runsIn(c container.Summary) bool {
	return slices.ContainsFunc(p.cgroups, func(path string) bool { return strings.Contains(path, c.ID) })
}

var dockerBridge = regexp.MustCompile(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// hostAddresses returns those of a skep.NodeHostReply. They only serve as advice, so an error leaves some out.
func hostAddresses() (addresses []string) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || dockerBridge.MatchString(i.Name) {
			continue
		}
		own, _ := i.Addrs()
		for _, a := range own {
			prefix, _ := netip.ParsePrefix(a.String())
			if address := prefix.Addr(); address.Is4() && address.IsGlobalUnicast() {
				addresses = append(addresses, address.String())
			}
		}
	}
	return addresses
}
