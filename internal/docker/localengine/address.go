package localengine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
)

// addressMismatchError reports an engine that joined with an address that no longer holds. An engine keeps its
// addresses until it leaves the swarm.
type addressMismatchError struct {
	reason string
	// restartFirst means that swarmd has no better address to give it.
	restartFirst bool
}

func (e addressMismatchError) Error() string { return e.reason }

func flagMismatch(flag, configured, used string) error {
	return addressMismatchError{reason: fmt.Sprintf("swarmd has %s %s, but its Docker Engine keeps using %s, the address that it joined with",
		flag, configured, used)}
}

// Addresses returns where the other engines send gossip and overlay traffic for this one.
func (e *Engine) Addresses(ctx context.Context) (addr, dataPath string, err error) {
	m, err := e.Membership(ctx)
	if err == nil && m.dataPathAddr == "" {
		err = errors.New("its swarmd cannot read the data path address from the engine's data directory")
	}
	return m.addr, m.dataPathAddr, err
}

// checkAddresses compares the addresses of the engine with those of the machine, of the operator's flags and of
// the managers. managerAddr is where the engine would join.
func (l *Link) checkAddresses(ctx context.Context, m Membership, managerAddr string) error {
	if l.Node.LostAddress(m.addr) {
		manager, _, _ := net.SplitHostPort(managerAddr)
		hasNoRoute := net.ParseIP(manager).IsLoopback()
		return addressMismatchError{
			reason:       fmt.Sprintf("the machine no longer has the address %s, which its Docker Engine joined with", m.addr),
			restartFirst: l.Advertise == m.addr || manager == m.addr || hasNoRoute,
		}
	}
	if l.Advertise != "" && !mayResolveTo(ctx, l.Advertise, m.addr) {
		return flagMismatch("--advertise-addr", l.Advertise, m.addr)
	}
	if l.DataPathAddr != "" && !mayResolveTo(ctx, l.DataPathAddr, m.dataPathAddr) {
		return flagMismatch("--data-path-addr", l.DataPathAddr, m.dataPathAddr)
	}
	current := l.Node.Managers()
	isCurrent := func(addr string) bool { return slices.Contains(current, addr) }
	if len(current) > 0 && len(m.managers) > 0 && !slices.ContainsFunc(m.managers, isCurrent) {
		return addressMismatchError{reason: fmt.Sprintf("its Docker Engine looks for the managers at %s, but they are at %s",
			strings.Join(m.managers, ", "), strings.Join(current, ", "))}
	}
	return nil
}

// readdress takes an engine with an outdated address out of the swarm, unless a container needs it. The next
// check joins it again as the same node. It tries once for each reason, in case joining changes nothing.
func (l *Link) readdress(ctx context.Context, mismatch addressMismatchError) error {
	if mismatch.restartFirst || mismatch.reason == l.readdressedFor {
		return nil
	}
	if inUse, err := l.Engine.usesSwarm(ctx); err != nil || inUse {
		return err
	}
	m, err := l.Engine.Membership(ctx)
	if err != nil || m.NodeID != l.Node.EngineID() {
		return err
	}
	if err := m.certificates().save(); err != nil {
		return err
	}
	l.Log.InfoContext(ctx, "the Docker Engine runs no task, and joins again with the current addresses", slog.String("reason", mismatch.reason))
	if _, err := l.Engine.Docker(ctx).SwarmLeave(ctx, client.SwarmLeaveOptions{}); err != nil {
		return err
	}
	l.readdressedFor = mismatch.reason
	return nil
}

// usesSwarm reports whether a container would be harmed if the engine left its swarm. That stops a task, and takes
// the swarm's networks from any other container for good.
func (e *Engine) usesSwarm(ctx context.Context) (bool, error) {
	containers, err := e.Containers(ctx)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(containers, func(c container.Summary) bool { return IsTask(c.Labels, c.Names...) }) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()
	networks, err := e.Docker(ctx).NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("scope", "swarm")})
	if err != nil {
		return false, err
	}
	for _, c := range containers {
		for _, n := range networks.Items {
			if c.NetworkSettings != nil && c.NetworkSettings.Networks[n.Name] != nil {
				return true, nil
			}
		}
	}
	return false, nil
}

// mayResolveTo is false only if host is known not to be addr.
func mayResolveTo(ctx context.Context, host, addr string) bool {
	want, err := netip.ParseAddr(addr)
	if err != nil {
		return true
	}
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	// A machine often resolves its own name to loopback, which says nothing about what others get.
	ips = slices.DeleteFunc(ips, netip.Addr.IsLoopback)
	return len(ips) == 0 || slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap() == want.Unmap() })
}

// dataPathAddr returns the address of the engine's overlay traffic, or "" if it is unknown. The
// engine's API does not report it.
func dataPathAddr(info system.Info) string {
	var state struct{ DataPathAddr string }
	data, err := os.ReadFile(membershipFile(info))
	if err != nil || json.Unmarshal(data, &state) != nil {
		return ""
	}
	return cmp.Or(state.DataPathAddr, info.Swarm.NodeAddr)
}
