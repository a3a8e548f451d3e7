package firewallnode

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/network/nftables"
)

// meshRule matches the rule with which an engine before 29.8 passes a TCP port to the routing mesh. It has none
// for IPv6, where dockerd reserves the port with a listener that never accepts.
var meshRule = regexp.MustCompile(`(?m)^-A DOCKER-INGRESS .*-p tcp .*--dport (\d+) .*-j DNAT`)

// forwardRule matches the rule that leads forwarded packets to the engine's chains.
var forwardRule = regexp.MustCompile(`(?m)^-A FORWARD .*-j DOCKER(-FORWARD)?$`)

// bridgesTable has the rules of an engine with the nftables backend.
const bridgesTable = "docker-bridges"

// maxSettingsAge limits the reuse of an engine's settings. Asking for them makes dockerd run several programs.
const maxSettingsAge = time.Minute

// RuleReader reads the firewall rules of an engine, and changes none. It implements Engine. Calls must not overlap.
type RuleReader struct {
	Engine *localengine.Engine
	// heldByEngine says for each port of the mesh that has an IPv6 listener whether that is dockerd. Finding the
	// owner is expensive.
	heldByEngine map[uint16]bool
	// intact has the settings of the last look, if that found the rules intact.
	intact ruleSettings
	// allTables and filterTable have what iptables-save has last printed.
	allTables, filterTable lastListing
}

// ruleSettings decide which rules an engine writes. They change only when it restarts.
type ruleSettings struct {
	bridge string
	// masquerades is false for an engine that may not write rules.
	masquerades bool
	nftables    bool
	readAt      time.Time
}

// Managers returns the addresses of the managers that the engine follows.
func (r *RuleReader) Managers(ctx context.Context) ([]string, error) {
	info, err := r.Engine.Info(ctx)
	var addrs []string
	for _, peer := range info.Swarm.RemoteManagers {
		addrs = append(addrs, peer.Addr)
	}
	return addrs, err
}

// Backend returns the firewall backend that the engine had when it last answered.
func (r *RuleReader) Backend() skep.HostNetwork_FirewallBackend { return r.Engine.Backend() }

// InspectRules looks for what keeps traffic from the engine's published ports. It reports a fault only by the
// settings that the engine has now.
func (r *RuleReader) InspectRules(ctx context.Context) (RuleFaults, error) {
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	if time.Since(r.intact.readAt) < maxSettingsAge {
		if faults, err := r.inspect(ctx, r.intact); err == nil && !faults.blockTraffic() {
			return faults, nil
		}
	}
	r.intact = ruleSettings{}
	settings, err := r.readSettings(ctx)
	if err != nil {
		return RuleFaults{}, err
	}
	faults, err := r.inspect(ctx, settings)
	if err == nil && !faults.blockTraffic() {
		r.intact = settings
	}
	return faults, err
}

func (f RuleFaults) blockTraffic() bool { return f.Missing || f.ForwardDropped }

func (r *RuleReader) readSettings(ctx context.Context) (ruleSettings, error) {
	info, err := r.Engine.Info(ctx)
	if err != nil {
		return ruleSettings{}, err
	}
	bridge, err := r.Engine.Docker(ctx).NetworkInspect(ctx, "bridge", client.NetworkInspectOptions{})
	if err != nil {
		return ruleSettings{}, err
	}
	name := bridge.Network.Options["com.docker.network.bridge.name"]
	if _, err := net.InterfaceByName(name); err != nil {
		return ruleSettings{}, fmt.Errorf("the engine's bridge %q is not in this network namespace: %w", name, err)
	}
	return ruleSettings{
		bridge:      name,
		masquerades: bridge.Network.Options["com.docker.network.bridge.enable_ip_masquerade"] == "true",
		nftables:    localengine.UsesNftables(info),
		readAt:      time.Now(),
	}, nil
}

func (r *RuleReader) inspect(ctx context.Context, settings ruleSettings) (RuleFaults, error) {
	if settings.nftables {
		return r.inspectNftables(ctx, settings.masquerades)
	}
	rules, err := r.allTables.ofIptables(ctx)
	if err != nil {
		return RuleFaults{}, fmt.Errorf("list the rules of iptables: %w", err)
	}
	flushed := !hasSourceNAT(rules, settings.bridge) || dropsForwarded(rules)
	return RuleFaults{Missing: settings.masquerades && flushed, Hanging: r.hangingPorts(meshPorts(rules))}, nil
}

// inspectNftables need not look for a particular rule, because such an engine writes its whole table again when a change fails.
func (r *RuleReader) inspectNftables(ctx context.Context, masquerades bool) (RuleFaults, error) {
	hasRules, err := nftables.HasIPv4Rules(bridgesTable)
	if err != nil {
		return RuleFaults{}, fmt.Errorf("list the table ip %s: %w", bridgesTable, err)
	}
	filter, _ := r.filterTable.ofIptables(ctx, "-t", "filter") // such a machine need not have iptables
	dropped := blocksPublishedPorts(filter, Uplinks())
	return RuleFaults{Missing: masquerades && !hasRules, ForwardDropped: dropped}, nil
}

// ForwardingOff reports whether net.ipv4.ip_forward is 0. Only an engine with the iptables backend turns that on.
func (r *RuleReader) ForwardingOff() bool {
	value, _ := os.ReadFile("/proc/sys/net/ipv4/ip_forward") // an unreadable value proves nothing
	return strings.TrimSpace(string(value)) == "0"
}

// hasSourceNAT looks for the rule of the default bridge, which an engine writes only when it starts. Its other rules
// return one by one, with each new container.
func hasSourceNAT(rules, bridge string) bool {
	for rule := range strings.Lines(rules) {
		if strings.HasPrefix(rule, "-A POSTROUTING ") && strings.Contains(rule, " ! -o "+bridge+" ") {
			return true
		}
	}
	return false
}

// dropsForwarded recognizes a flush of the filter table alone, which keeps the policy that the engine has set.
func dropsForwarded(rules string) bool {
	return strings.Contains(rules, ":FORWARD DROP ") && !forwardRule.MatchString(rules)
}

func meshPorts(rules string) []uint16 {
	var ports []uint16
	for _, match := range meshRule.FindAllStringSubmatch(rules, -1) {
		if port, err := strconv.ParseUint(match[1], 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// hangingPorts leaves out the ports on which another program serves IPv6.
func (r *RuleReader) hangingPorts(mesh []uint16) []uint16 {
	maps.DeleteFunc(r.heldByEngine, func(port uint16, _ bool) bool { return !slices.Contains(mesh, port) })
	if len(r.heldByEngine) < len(mesh) {
		r.findListeners(mesh)
	}
	return slices.DeleteFunc(mesh, func(port uint16) bool { return !r.heldByEngine[port] })
}

func (r *RuleReader) findListeners(mesh []uint16) {
	const listening = 0x0a
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return
	}
	if r.heldByEngine == nil {
		r.heldByEngine = map[uint16]bool{}
	}
	//nolint:staticcheck // deprecated for its cost, which is paid only until a port's listener is known
	sockets, _ := proc.NetTCP6() // IPv6 may be disabled
	for _, s := range sockets {
		port := uint16(s.LocalPort)
		if _, known := r.heldByEngine[port]; !known && s.St == listening && slices.Contains(mesh, port) {
			r.heldByEngine[port] = SocketOwner(s.Inode) == "dockerd"
		}
	}
}
