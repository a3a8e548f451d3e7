package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
)

// The labels by which Compose knows its networks, and by which Traefik's docker provider names a service.
const (
	ComposeProjectLabel = "com.docker.compose.project"
	ComposeServiceLabel = "com.docker.compose.service"
	ComposeNetworkLabel = "com.docker.compose.network"
)

// The networks that every engine has. A service can join DefaultBridge as a local network, without names or an address.
const (
	DefaultBridge = "bridge"
	HostNetwork   = "host"
)

// WatchtowerEnableLabel keeps Watchtower off a container if it is "false".
const WatchtowerEnableLabel = "com.centurylinklabs.watchtower.enable"

// IsLocalDriver reports whether a service can join a network with this driver that exists on one engine only.
func IsLocalDriver(driver string) bool {
	return driver == "bridge" || driver == "macvlan" || driver == "ipvlan"
}

// LocalNetwork connects a service to a network of its node. It has no ID, because the network can be created again.
type LocalNetwork struct {
	Name    string   `json:"name"`
	Aliases []string `json:"aliases,omitempty"`
	// ReplicaPrefix, followed by the number of a replica, is a further alias.
	ReplicaPrefix   string            `json:"replica_prefix,omitempty"`
	IPv4Address     string            `json:"ipv4_address,omitempty"`
	IPv6Address     string            `json:"ipv6_address,omitempty"`
	MACAddress      string            `json:"mac_address,omitempty"`
	DriverOptions   map[string]string `json:"driver_opts,omitempty"`
	GatewayPriority int               `json:"gw_priority,omitempty"`
	// Definition is nil for an external network.
	Definition *NetworkDefinition `json:"definition,omitempty"`
}

// NetworkDefinition is all that swarmd needs to create a network.
type NetworkDefinition struct {
	Driver        string            `json:"driver"`
	DriverOptions map[string]string `json:"driver_opts,omitempty"`
	IPAM          NetworkIPAM       `json:"ipam,omitzero"`
	Internal      bool              `json:"internal,omitempty"`
	Attachable    bool              `json:"attachable,omitempty"`
	EnableIPv4    *bool             `json:"enable_ipv4,omitempty"`
	EnableIPv6    *bool             `json:"enable_ipv6,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`
}

// NetworkIPAM says how a network assigns addresses.
type NetworkIPAM struct {
	Driver  string            `json:"driver,omitempty"`
	Options map[string]string `json:"options,omitempty"`
	Pools   []AddressPool     `json:"config,omitempty"`
}

// AddressPool is one subnet of a network.
type AddressPool struct {
	Subnet    netip.Prefix          `json:"subnet,omitzero"`
	Range     netip.Prefix          `json:"ip_range,omitzero"`
	Gateway   netip.Addr            `json:"gateway,omitzero"`
	Auxiliary map[string]netip.Addr `json:"aux_addresses,omitempty"`
}

// String formats d as a mapping that YAML accepts. d may be nil.
func (d *NetworkDefinition) String() string {
	if d == nil {
		return "external"
	}
	text, _ := json.Marshal(d) // it has only plain fields
	return string(text)
}

// IsExclusive reports whether only one container at a time can be connected as n says.
func (n LocalNetwork) IsExclusive() bool {
	return n.IPv4Address != "" || n.IPv6Address != "" || n.MACAddress != ""
}

// Anonymous returns n without the names and addresses of its service.
func (n LocalNetwork) Anonymous() LocalNetwork {
	return LocalNetwork{Name: n.Name, DriverOptions: n.DriverOptions, GatewayPriority: n.GatewayPriority, Definition: n.Definition}
}

func (n LocalNetwork) needs() []Need {
	if n.Definition == nil {
		return []Need{NeedLocalNetworks, Need(NeedNetwork + n.Name)}
	}
	parent := n.Definition.DriverOptions["parent"]
	if parent == "" || n.Definition.Driver == "bridge" {
		return []Need{NeedLocalNetworks}
	}
	parent, _, _ = strings.Cut(parent, ".") // the engine creates the interface of a VLAN, such as eth0.10
	return []Need{NeedLocalNetworks, Need(NeedInterface + parent)}
}

func (n LocalNetwork) check() error {
	if n.Name == "" {
		return errors.New("a local network has no name")
	}
	if address, _ := netip.ParseAddr(n.IPv4Address); n.IPv4Address != "" && !address.Is4() {
		return fmt.Errorf("the ipv4_address %.80q on network %.80s is not an IPv4 address", n.IPv4Address, n.Name)
	}
	if address, _ := netip.ParseAddr(n.IPv6Address); n.IPv6Address != "" && !address.Is6() {
		return fmt.Errorf("the ipv6_address %.80q on network %.80s is not an IPv6 address", n.IPv6Address, n.Name)
	}
	if _, err := net.ParseMAC(n.MACAddress); n.MACAddress != "" && err != nil {
		return fmt.Errorf("the mac_address %.80q is invalid: write it like 02:42:ac:11:00:02", n.MACAddress)
	}
	return nil
}

// addFields adds the settings of n to the result of [HostSettings.ByComposeKey].
func (n LocalNetwork) addFields(fields map[string]string) {
	key := "local_networks." + n.Name
	fields[key] = n.Definition.String()
	fields[key+".aliases"] = list(n.Aliases)
	if n.ReplicaPrefix != "" {
		fields[key+".aliases"] = list(append(slices.Clone(n.Aliases), n.ReplicaPrefix+"N"))
	}
	fields[key+".ipv4_address"] = n.IPv4Address
	fields[key+".ipv6_address"] = n.IPv6Address
	fields[key+".mac_address"] = n.MACAddress
	for option, value := range n.DriverOptions {
		fields[key+".driver_opts."+option] = value
	}
	if n.GatewayPriority != 0 {
		fields[key+".gw_priority"] = fmt.Sprint(n.GatewayPriority)
	}
}

// checkExclusiveAddresses refuses a static address for a service that can have several tasks at a time.
func checkExclusiveAddresses(spec *api.ServiceSpec, networks []LocalNetwork) error {
	i := slices.IndexFunc(networks, LocalNetwork.IsExclusive)
	if i < 0 {
		return nil
	}
	isGlobal := spec.GetGlobal() != nil || spec.GetGlobalJob() != nil
	if isGlobal || spec.GetReplicated().GetReplicas() > 1 || spec.GetReplicatedJob().GetMaxConcurrent() > 1 {
		return fmt.Errorf("several replicas cannot share its static address on network %.80s: run one replica, or remove the address", networks[i].Name)
	}
	return nil
}

// LocalNetworksOf returns the local networks that a task joins.
func LocalNetworksOf(spec *api.TaskSpec) []LocalNetwork { return HostSettingsOf(spec).Networks }

// LocalNetworkOf returns how a task joins the local network with the given name, if it does.
func LocalNetworkOf(spec *api.TaskSpec, name string) (LocalNetwork, bool) {
	for _, n := range LocalNetworksOf(spec) {
		if n.Name == name {
			return n, true
		}
	}
	return LocalNetwork{}, false
}

// LocalNetworkNames returns the sorted names of the local networks that some tasks join.
func LocalNetworkNames(specs ...*api.TaskSpec) (names []string) {
	for _, spec := range specs {
		for _, n := range LocalNetworksOf(spec) {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
