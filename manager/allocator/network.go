package allocator

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	ipam = "default"
	// vxlanOption is the overlay driver option that lists one VXLAN ID per IPv4 subnet.
	vxlanOption = "com.docker.network.driver.overlay.vxlanid_list"
	// The range of allocated VXLAN IDs. Lower IDs are left for use outside the swarm.
	firstVXLAN, lastVXLAN = 4096, 1<<24 - 1
	// spreadSubnets is the number of leading subnets in a pool where the search may start.
	spreadSubnets = 64
)

// NewNetwork returns a network with unique subnets, gateways and VXLAN IDs. The caller must create it
// in the same transaction. The error has kind Invalid for a bad spec, or Exhausted if nothing is free.
func NewNetwork(s *store.Snapshot, id string, spec *api.NetworkSpec) (*api.Network, error) {
	driver := cmp.Or(spec.GetDriverConfig().GetName(), model.OverlayDriver)
	if slices.Contains(localDrivers, driver) {
		return newLocalNetwork(id, spec)
	}
	if driver != model.OverlayDriver {
		return nil, model.Errorf(model.Invalid,
			"network.driver_config.name is %.80q: unsupported driver; omit it for an overlay network, or use a node-local driver (%s)",
			driver, strings.Join(localDrivers, ", "))
	}
	if from := spec.GetNetwork(); from != "" {
		return nil, model.Errorf(model.Invalid,
			"network.config_from is %.80q, but only node-local networks support it; omit it, or choose a driver: %s",
			from, strings.Join(localDrivers, ", "))
	}
	if name := cmp.Or(spec.GetIpam().GetDriver().GetName(), ipam); name != ipam {
		return nil, model.Errorf(model.Invalid, "network.ipam.driver is %.80q: only the default IPAM driver is supported; omit it", name)
	}
	b := builder{id: id, name: spec.GetAnnotations().GetName(), taken: takenBy(s), spread: !model.IsIngress(spec)}
	configs, err := b.subnets(s, spec)
	if err != nil {
		return nil, err
	}
	options := map[string]string{}
	maps.Copy(options, spec.GetDriverConfig().GetOptions())
	if options[model.EncryptedOption] == "false" {
		delete(options, model.EncryptedOption) // engines treat any value as true
	}
	// The default stays out of the spec, which must keep matching the stack file that declared it.
	cluster, _ := s.Clusters.Named(model.ClusterName)
	if mtu, _ := state.DefaultMTU(cluster.GetSpec()); mtu != 0 && options[state.MTUOption] == "" {
		options[state.MTUOption] = strconv.Itoa(int(mtu))
	}
	if options[vxlanOption], err = b.vxlans(configs, options[vxlanOption]); err != nil {
		return nil, err
	}
	return &api.Network{
		Id: id, Spec: spec,
		DriverState: &api.Driver{Name: model.OverlayDriver, Options: options},
		Ipam:        &api.IPAMOptions{Driver: &api.Driver{Name: ipam, Options: spec.GetIpam().GetDriver().GetOptions()}, Configs: configs},
	}, nil
}

// localDrivers are the drivers of node-local networks.
var localDrivers = []string{"bridge", "ipvlan", "macvlan"}

// newLocalNetwork returns a node-local network. Each node creates it and assigns addresses by itself.
// Like Docker, it ignores the subnets in spec; see model.NetworkWarnings.
func newLocalNetwork(id string, spec *api.NetworkSpec) (*api.Network, error) {
	switch {
	case model.IsIngress(spec):
		return nil, model.Errorf(model.Invalid, "an ingress network cannot be node-local: it must connect all nodes; omit the driver")
	case cmp.Or(spec.GetIpam().GetDriver().GetName(), ipam) != ipam:
		return nil, model.Errorf(model.Invalid,
			"network.ipam.driver is %.80q, but a node-local network is configured on each node; omit it, "+
				"or create a network with --config-only on each node and name it in config_from", spec.GetIpam().GetDriver().GetName())
	case spec.GetNetwork() != "" &&
		(len(spec.GetDriverConfig().GetOptions())+len(spec.GetAnnotations().GetLabels()) > 0 || spec.GetIpv6Enabled()):
		return nil, model.Errorf(model.Invalid,
			"network.config_from is %.80q, which engines reject in combination with options, labels or IPv6; "+
				"omit those, or set them on the config-only network of each node", spec.GetNetwork())
	}
	return &api.Network{
		Id: id, Spec: spec,
		DriverState: &api.Driver{Name: spec.GetDriverConfig().GetName(), Options: spec.GetDriverConfig().GetOptions()},
		Ipam:        &api.IPAMOptions{Driver: &api.Driver{}},
	}, nil
}

// Predefined returns the bridge and host networks, which exist on every node.
func Predefined(newID func() string) []*api.Network {
	var networks []*api.Network
	for _, name := range []string{"bridge", "host"} {
		networks = append(networks, &api.Network{
			Id: newID(),
			Spec: &api.NetworkSpec{
				Annotations:  &api.Annotations{Name: name, Labels: map[string]string{model.PredefinedLabel: "true"}},
				DriverConfig: &api.Driver{Name: name},
			},
			DriverState: &api.Driver{Name: name},
			Ipam:        &api.IPAMOptions{Driver: &api.Driver{}},
		})
	}
	return networks
}

// taken holds the subnets and VXLAN IDs of existing networks.
type taken struct {
	subnets []owned
	vxlans  map[uint64]bool
}

type owned struct {
	prefix netip.Prefix
	by     string
}

func takenBy(s *store.Snapshot) taken {
	t := taken{vxlans: map[uint64]bool{}}
	for n := range s.Networks.All() {
		for _, subnet := range subnetsOf(n) {
			t.subnets = append(t.subnets, owned{subnet.prefix, n.GetSpec().GetAnnotations().GetName()})
		}
		for id := range strings.SplitSeq(n.GetDriverState().GetOptions()[vxlanOption], ",") {
			if number, err := strconv.ParseUint(id, 10, 32); err == nil {
				t.vxlans[number] = true
			}
		}
	}
	return t
}

// overlapping returns an existing subnet that overlaps p.
func (t taken) overlapping(p netip.Prefix) (owned, bool) {
	i := slices.IndexFunc(t.subnets, func(o owned) bool { return o.prefix.Overlaps(p) })
	if i < 0 {
		return owned{}, false
	}
	return t.subnets[i], true
}

// builder allocates the resources of one new network.
type builder struct {
	id    string
	name  string
	taken taken
	// spread starts searches at a hash of the ID. This avoids colliding with leftovers of a recently
	// removed network on the nodes.
	spread bool
}

func (b *builder) from(choices uint64) uint64 {
	if !b.spread {
		return 0
	}
	return xxhash.Sum64String(b.id) % choices
}

// subnets validates the subnets of spec and adds gateways. A subnet such as 0.0.0.0/20 asks for one of
// that size from the cluster's pools. If spec has no IPv4 subnet, subnets adds one of the default size.
func (b *builder) subnets(s *store.Snapshot, spec *api.NetworkSpec) ([]*api.IPAMConfig, error) {
	requested := spec.GetIpam().GetConfigs()
	configs := make([]*api.IPAMConfig, len(requested))
	poolSizes := make([]int, len(requested))
	cluster, _ := s.Clusters.Named(model.ClusterName)
	pools, defaultSize := model.AddressPools(cluster)
	hasIPv4 := false
	for i, c := range requested {
		prefix, err := parseSubnet(i, c)
		if err != nil {
			return nil, err
		}
		hasIPv4 = hasIPv4 || prefix.Addr().Is4()
		if prefix.Addr().IsUnspecified() {
			poolSizes[i] = cmp.Or(prefix.Bits(), defaultSize)
		} else if configs[i], err = b.claim(i, c, prefix); err != nil {
			return nil, err
		}
	}
	if !hasIPv4 {
		configs, poolSizes = slices.Insert(configs, 0, nil), slices.Insert(poolSizes, 0, defaultSize)
	}
	// The pools come last, so that they cannot hand out a subnet that spec names.
	for i, size := range poolSizes {
		if size == 0 {
			continue
		}
		prefix, err := b.avoidingRoutes(routesOf(s), pools, size)
		if err != nil {
			return nil, err
		}
		b.taken.subnets = append(b.taken.subnets, owned{prefix, b.name})
		configs[i] = &api.IPAMConfig{Family: api.IPAMConfig_IPV4, Subnet: prefix.String(), Gateway: firstOf(prefix, nil)}
	}
	return configs, nil
}

// parseSubnet returns the masked subnet of the ith config. Its address is unspecified only if the
// config is a valid request for a subnet from the pools.
func parseSubnet(i int, c *api.IPAMConfig) (netip.Prefix, error) {
	invalid := func(why string) (netip.Prefix, error) {
		return netip.Prefix{}, model.Errorf(model.Invalid, "network.ipam.configs.%d.subnet %.80q %s", i, c.GetSubnet(), why)
	}
	prefix, err := netip.ParsePrefix(c.GetSubnet())
	namesAddresses := c.GetGateway() != "" || c.GetRange() != "" || len(c.GetReserved()) > 0
	switch {
	case err != nil:
		return invalid("is not a network; write it as 10.1.0.0/16")
	case !prefix.Masked().Addr().IsUnspecified():
		return prefix.Masked(), nil
	case prefix.Addr().Is6():
		return invalid("asks for a subnet from the address pools, which have only IPv4; name one, such as fd00:1::/64")
	case !prefix.Addr().IsUnspecified():
		return invalid("includes 0.0.0.0; choose another, or write 0.0.0.0/SIZE for a subnet from the address pools")
	case namesAddresses:
		return invalid("asks for any subnet from the address pools, so it cannot have a gateway, a range or " +
			"reserved addresses; omit those, or name the subnet")
	case tooSmall(prefix):
		return invalid("has no room for a gateway and a task; choose a larger one")
	}
	return prefix, nil
}

func tooSmall(p netip.Prefix) bool { return p.Addr().BitLen()-p.Bits() < 2 }

// claim takes the subnet that the ith config names, and returns the config with a gateway.
func (b *builder) claim(i int, c *api.IPAMConfig, prefix netip.Prefix) (*api.IPAMConfig, error) {
	if other, ok := b.taken.overlapping(prefix); ok {
		return nil, model.Errorf(model.Invalid,
			"network.ipam.configs.%d.subnet %v overlaps %v of network %q; choose another",
			i, prefix, other.prefix, other.by)
	}
	if tooSmall(prefix) {
		return nil, model.Errorf(model.Invalid,
			"network.ipam.configs.%d.subnet %v has no room for a gateway and a task; choose a larger one", i, prefix)
	}
	b.taken.subnets = append(b.taken.subnets, owned{prefix, b.name})
	c = model.Shallow(c)
	c.Subnet, c.Family = prefix.String(), api.IPAMConfig_IPV6
	if prefix.Addr().Is4() {
		c.Family = api.IPAMConfig_IPV4
	}
	if c.GetGateway() == "" {
		if c.Gateway = firstOf(prefix, c.GetReserved()); c.Gateway == "" {
			return nil, model.Errorf(model.Invalid,
				"network.ipam.configs.%d.reserved leaves no address of %v for the gateway; reserve fewer, or name the gateway", i, prefix)
		}
	}
	return c, nil
}

// firstOf returns the first unreserved address of a subnet, or "".
func firstOf(prefix netip.Prefix, reserved map[string]string) string {
	s := subnet{prefix: prefix, excluded: map[netip.Addr]bool{}}
	for _, text := range reserved {
		if a, ok := addrOf(text); ok {
			s.excluded[a] = true
		}
	}
	a := prefix.Addr().Next()
	for s.excluded[a] {
		a = a.Next()
	}
	if !s.assignable(a) {
		return ""
	}
	return a.String()
}

// fromPools returns a free subnet with the given prefix length from the first pool that has one.
func (b *builder) fromPools(pools []netip.Prefix, size int) (netip.Prefix, error) {
	all := uint64(0)
	for _, pool := range pools {
		if size < pool.Bits() {
			continue
		}
		subnets := uint64(1) << (size - pool.Bits())
		all += subnets
		start := b.from(min(subnets, spreadSubnets))
		for i := uint64(0); i < subnets; {
			at := (start + i) % subnets
			p := netip.PrefixFrom(plus(pool.Masked().Addr(), at<<(pool.Addr().BitLen()-size)), size)
			other, ok := b.taken.overlapping(p)
			if !ok {
				return p, nil
			}
			// Skip all candidates within the other subnet; there can be millions.
			covered := uint64(1) << max(size-other.prefix.Bits(), 0)
			i += covered - at%covered
		}
	}
	if all == 0 && len(pools) > 0 {
		return netip.Prefix{}, model.Errorf(model.Invalid,
			"a /%d subnet is larger than each of the swarm's address pools %v; ask for a smaller one, or name the subnet",
			size, pools)
	}
	return netip.Prefix{}, model.Errorf(model.Exhausted,
		"no subnet is left for the network: all %d of size /%d in the swarm's address pools are in use; "+
			"remove unused networks, or specify a subnet", all, size)
}

// vxlans allocates one ID per IPv4 subnet and returns the value of vxlanOption. It uses the IDs in
// requested first, in order.
func (b *builder) vxlans(configs []*api.IPAMConfig, requested string) (string, error) {
	const all = lastVXLAN - firstVXLAN + 1
	wanted, err := parseVXLANs(requested)
	if err != nil {
		return "", err
	}
	var ids []string
	next := b.from(all)
	for _, c := range configs {
		if c.GetFamily() != api.IPAMConfig_IPV4 {
			continue
		}
		tries := 0
		for b.taken.vxlans[firstVXLAN+next%all] {
			if next++; tries == all {
				return "", model.Errorf(model.Exhausted, "all %d VXLAN IDs are in use: remove unused networks", all)
			}
			tries++
		}
		id := firstVXLAN + next%all
		if len(ids) < len(wanted) {
			if id = wanted[len(ids)]; b.taken.vxlans[id] {
				return "", model.Errorf(model.Invalid, "VXLAN ID %d is already in use: choose another, or omit option %s", id, vxlanOption)
			}
		}
		b.taken.vxlans[id] = true
		ids = append(ids, strconv.FormatUint(id, 10))
	}
	return strings.Join(ids, ","), nil
}

func parseVXLANs(list string) ([]uint64, error) {
	if list == "" {
		return nil, nil
	}
	var ids []uint64
	for text := range strings.SplitSeq(list, ",") {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil || id == 0 || id > lastVXLAN {
			return nil, model.Errorf(model.Invalid, "invalid VXLAN ID %.80q in option %s: must be between 1 and %d", text, vxlanOption, lastVXLAN)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
