package model

import (
	"net/netip"

	"skep/api"
	"skep/internal/state"
)

// PredefinedLabel marks the built-in node-local networks, which users cannot create or remove.
const PredefinedLabel = "com.docker.swarm.predefined"

// EncryptedOption is the overlay driver option that enables IPsec. Engines ignore its value.
const EncryptedOption = "encrypted"

// Encrypted reports whether spec requests encryption and has not opted out of the check with
// state.EncryptionLabel.
func Encrypted(spec *api.NetworkSpec) bool {
	value, ok := spec.GetDriverConfig().GetOptions()[EncryptedOption]
	return ok && value != "false" && !state.EncryptionUnchecked(spec)
}

// legacyIngressLabel marked the ingress network before NetworkSpec had an ingress field.
const legacyIngressLabel = "com.docker.swarm.internal"

// IsIngress reports whether spec describes the routing mesh network. Like Docker, it also
// recognizes a network that is named "ingress" and has the label com.docker.swarm.internal.
func IsIngress(spec *api.NetworkSpec) bool {
	_, legacy := spec.GetAnnotations().GetLabels()[legacyIngressLabel]
	return spec.GetIngress() || legacy && spec.GetAnnotations().GetName() == "ingress"
}

// Cluster networking defaults.
const (
	DefaultAddressPool = "10.0.0.0/8"
	DefaultSubnetSize  = 24
	DefaultVXLANPort   = 4789
)

// AddressPools returns the pools that subnets are allocated from and the subnet prefix length. It
// skips pools that are invalid or smaller than one subnet.
func AddressPools(c *api.Cluster) (pools []netip.Prefix, size int) {
	size = int(c.GetSubnetSize())
	if size == 0 {
		size = DefaultSubnetSize
	}
	texts := c.GetDefaultAddressPool()
	if len(texts) == 0 {
		texts = []string{DefaultAddressPool}
	}
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil && p.Bits() <= size && size <= p.Addr().BitLen()-2 {
			pools = append(pools, p.Masked())
		}
	}
	return pools, size
}

// CheckAddressPools validates the address pools of a new swarm. A size of 0 selects the default.
func CheckAddressPools(pools []string, size uint32) error {
	if size == 0 {
		size = DefaultSubnetSize
	}
	if size > 30 {
		return Errorf(Invalid, "a subnet of /%d is too small for a gateway and a task; choose a size from /8 to /30", size)
	}
	var seen []netip.Prefix
	for _, text := range pools {
		p, err := netip.ParsePrefix(text)
		switch {
		case err != nil || !p.Addr().Is4():
			return Errorf(Invalid, "address pool %.80q is not an IPv4 network; write it as 10.20.0.0/16", text)
		case p.Bits() > int(size):
			return Errorf(Invalid, "address pool %v is smaller than one subnet of /%d; use a larger pool or smaller subnets", p, size)
		}
		for _, other := range seen {
			if other.Overlaps(p) {
				return Errorf(Invalid, "address pools %v and %v overlap; remove one of them", other, p)
			}
		}
		seen = append(seen, p)
	}
	return nil
}

// CheckNewNetworkName refuses the name that engines reject since Docker 29.8. [CheckNetwork] accepts it, because
// such a network may exist already.
func CheckNewNetworkName(name string) error {
	if name == "container" {
		return Errorf(Invalid, `Docker reserves the network name "container", so no task could join it; choose another name`)
	}
	return nil
}

// CheckNetwork validates the spec of a new network. Errors have kind Invalid, or Denied if it has
// PredefinedLabel. The allocator validates the driver.
func CheckNetwork(spec *api.NetworkSpec) error {
	if spec == nil {
		return Errorf(Invalid, "network spec is required")
	}
	if spec.GetAttachable() && IsIngress(spec) {
		return Errorf(Invalid, "a network cannot be both attachable and ingress")
	}
	if err := CheckName("network", spec.GetAnnotations().GetName()); err != nil {
		return err
	}
	if err := CheckWellFormed("network", spec); err != nil {
		return err
	}
	if _, ok := spec.GetAnnotations().GetLabels()[PredefinedLabel]; ok {
		return Errorf(Denied, "label %s is reserved for predefined networks", PredefinedLabel)
	}
	for i, c := range spec.GetIpam().GetConfigs() {
		if err := checkIPAM(i, c); err != nil {
			return err
		}
	}
	return nil
}

func checkIPAM(i int, c *api.IPAMConfig) error {
	subnet, err := netip.ParsePrefix(c.GetSubnet())
	if err != nil {
		return Errorf(Invalid, "network.ipam.configs.%d.subnet %.80q is not valid: use CIDR notation, such as 10.1.0.0/16", i, c.GetSubnet())
	}
	if c.GetRange() != "" {
		r, err := netip.ParsePrefix(c.GetRange())
		if err != nil {
			return Errorf(Invalid, "network.ipam.configs.%d.range %.80q is not valid: use CIDR notation, such as 10.1.2.0/24", i, c.GetRange())
		}
		if r.Bits() < subnet.Bits() || !subnet.Contains(r.Addr()) {
			return Errorf(Invalid,
				"network.ipam.configs.%d.range %v must be within subnet %v", i, r, subnet)
		}
	}
	if c.GetGateway() != "" {
		g, err := netip.ParseAddr(c.GetGateway())
		if err != nil {
			return Errorf(Invalid, "network.ipam.configs.%d.gateway %.80q is not valid: use an IP address, such as 10.1.0.1", i, c.GetGateway())
		}
		if !subnet.Contains(g) {
			return Errorf(Invalid,
				"network.ipam.configs.%d.gateway %v must be within subnet %v",
				i, g, subnet)
		}
	}
	return nil
}
