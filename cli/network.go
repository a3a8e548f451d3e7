package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/flagname"
	"skep/model"
)

func newNetworkCommand(a *app) *cobra.Command {
	return commandGroup("network", "Manage networks",
		newNetworkCreateCommand(a), newNetworkListCommand(a), newNetworkInspectCommand(a), newNetworkIPAMCommand(a),
		newNetworkRemoveCommand(a), newNetworkCheckCommand(a))
}

func networkFinder(control api.ControlClient) finder[*api.Network] {
	return finder[*api.Network]{
		kind: "network",
		name: networkName,
		get: func(ctx context.Context, id string) (*api.Network, error) {
			r, err := control.GetNetwork(ctx, &api.GetNetworkRequest{NetworkId: id})
			return r.GetNetwork(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Network, error) {
			r, err := control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetNetworks(), err
		},
	}
}

func networkName(n *api.Network) string { return n.GetSpec().GetAnnotations().GetName() }

// subnetFlags holds parallel lists: the nth gateway and range belong to the nth subnet.
type subnetFlags struct{ subnets, gateways, ranges []string }

func (f subnetFlags) configs() ([]*api.IPAMConfig, error) {
	if len(f.gateways) > len(f.subnets) || len(f.ranges) > len(f.subnets) {
		return nil, fmt.Errorf("each --gateway and --ip-range requires its own --subnet")
	}
	configs := make([]*api.IPAMConfig, len(f.subnets))
	for i, subnet := range f.subnets {
		configs[i] = &api.IPAMConfig{Subnet: subnet}
		if i < len(f.gateways) {
			configs[i].Gateway = f.gateways[i]
		}
		if i < len(f.ranges) {
			configs[i].Range = f.ranges[i]
		}
	}
	return configs, nil
}

func newNetworkCreateCommand(a *app) *cobra.Command {
	var name, driver, ipamDriver, from string
	var subnets subnetFlags
	spec := &api.NetworkSpec{}
	var labels, options *map[string]string
	c := &cobra.Command{
		Use: "create [NAME]", Short: "Create a network", Args: arguments(0, 1),
		Long: `Create a network that spans the nodes.

Without --subnet, a subnet is allocated from the swarm's address pools. Only
containers can attach to it; native processes use their node's network.`,
		Example: "  swarmctl network create back\n  swarmctl network create back --subnet 10.7.0.0/20 --attachable\n  swarmctl network create mesh --ingress --subnet 10.9.0.0/16\n" +
			"  swarmctl network create lan --driver macvlan --config-from lan-settings",
		RunE: func(c *cobra.Command, args []string) error {
			name, _, err := nameArg(name, args)
			if err != nil {
				return err
			}
			spec.Annotations = &api.Annotations{Name: name, Labels: *labels}
			spec.DriverConfig = &api.Driver{Name: driver, Options: *options}
			spec.Ipam = &api.IPAMOptions{Driver: &api.Driver{Name: ipamDriver}}
			if from != "" {
				spec.ConfigFrom = &api.NetworkSpec_Network{Network: from}
			}
			if spec.Ipam.Configs, err = subnets.configs(); err != nil {
				return err
			}
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.CreateNetwork(c.Context(), &api.CreateNetworkRequest{Spec: spec})
			if err != nil {
				return err
			}
			a.warn(model.NetworkWarnings(spec)...)
			fmt.Fprintln(a.Out, r.GetNetwork().GetId())
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&name, "name", "", "`NAME`, if not given as an argument")
	f.StringArrayVar(&subnets.subnets, "subnet", nil, "`SUBNET` in CIDR format; can be repeated")
	f.StringArrayVar(&subnets.gateways, "gateway", nil, "Gateway `ADDRESS` of a subnet (default: its first address)")
	f.StringArrayVar(&subnets.ranges, "ip-range", nil, "Allocate task addresses from this `RANGE` of a subnet")
	f.BoolVar(&spec.Attachable, "attachable", false, "Allow standalone containers to attach")
	f.BoolVar(&spec.Internal, "internal", false, "Restrict external access to the network")
	f.BoolVar(&spec.Ingress, "ingress", false, "Create the routing-mesh network; a swarm has only one")
	f.BoolVar(&spec.Ipv6Enabled, "ipv6", false, "Enable IPv6 (requires an IPv6 subnet)")
	labels = pairs(f, "label", "l", "Set a label `KEY=VALUE`")
	f.StringVarP(&driver, "driver", "d", "", "Network `DRIVER`: overlay (default), or node-local bridge, ipvlan or macvlan")
	f.StringVar(&from, "config-from", "", "Copy the configuration from this config-only `NETWORK` on each node")
	options = pairs(f, "opt", "", "Driver option `KEY[=VALUE]`, such as encrypted")
	flagname.AddAliases(f, map[string]string{"opts": "opt"})
	f.StringVar(&ipamDriver, "ipam-driver", "", "IP address management `DRIVER` (default: built in)")
	return c
}

func newNetworkListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := commonFilters(networkName, specLabels, filters[*api.Network]{
		"name":   byText(networkName, strings.Contains),
		"driver": byValue(func(n *api.Network) string { return n.GetDriverState().GetName() }),
	})
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List networks", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			networks, err := networkFinder(control).list(c.Context(), query{})
			if err != nil {
				return err
			}
			slices.SortFunc(networks, func(x, y *api.Network) int { return strings.Compare(networkName(x), networkName(y)) })
			return list(a.console, options, networks, listing[*api.Network]{filters: supported, labels: specLabels[*api.Network], columns: []column[*api.Network]{
				{"ID", (*api.Network).GetId},
				{"NAME", networkName},
				{"DRIVER", func(n *api.Network) string { return n.GetDriverState().GetName() }},
				{"SUBNET", func(n *api.Network) string { return strings.Join(subnetsOf(n), ", ") }},
			}})
		},
	}
	addListFlags(c, &options, supported)
	return c
}

func subnetsOf(n *api.Network) []string {
	var subnets []string
	for _, c := range n.GetIpam().GetConfigs() {
		subnets = append(subnets, c.GetSubnet())
	}
	return subnets
}

func newNetworkInspectCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "inspect NETWORK", Short: "Display details of a network", Args: arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			n, err := networkFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			return inspect(a.console, n, func(s *summary) {
				s.line("ID", n.GetId())
				s.line("Name", networkName(n))
				s.line("Driver", n.GetDriverState().GetName())
				s.labels("Driver option", n.GetDriverState().GetOptions())
				for _, c := range n.GetIpam().GetConfigs() {
					s.line("Subnet", c.GetSubnet())
					s.line("Range", c.GetRange())
					s.line("Gateway", c.GetGateway())
				}
				for _, property := range []struct {
					is   bool
					name string
				}{{model.IsIngress(n.GetSpec()), "ingress"}, {n.GetSpec().GetAttachable(), "attachable"}, {n.GetSpec().GetInternal(), "internal"}} {
					if property.is {
						s.line("Property", property.name)
					}
				}
				s.labels("Label", n.GetSpec().GetAnnotations().GetLabels())
			})
		},
	}
}

func newNetworkIPAMCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "ipam", Short: "Display subnet and address usage", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			insight, err := a.conn.insight()
			if err != nil {
				return err
			}
			r, err := insight.Addresses(c.Context(), &skep.AddressesRequest{})
			if err != nil {
				return err
			}
			if a.format == "json" {
				return inspect(a.console, r, nil)
			}
			number := func(of func(*skep.NetworkAddresses) uint64) func(*skep.NetworkAddresses) string {
				return func(n *skep.NetworkAddresses) string { return fmt.Sprint(of(n)) }
			}
			for _, p := range r.GetPools() {
				fmt.Fprintf(a.Out, "Pool %s: %d of %d subnets /%d in use\n", p.GetPrefix(), p.GetUsed(), p.GetSubnets(), p.GetSubnetBits())
			}
			fmt.Fprintln(a.Out)
			return rows(a.console, r.GetNetworks(), []column[*skep.NetworkAddresses]{
				{"NETWORK", (*skep.NetworkAddresses).GetName},
				{"SUBNET", func(n *skep.NetworkAddresses) string { return strings.Join(n.GetSubnets(), ", ") }},
				{"USED", func(n *skep.NetworkAddresses) string {
					return fmt.Sprintf("%d/%d", n.GetTasks()+n.GetServices()+n.GetNodes(), n.GetSize())
				}},
				{"TASKS", number((*skep.NetworkAddresses).GetTasks)},
				{"SERVICES", number((*skep.NetworkAddresses).GetServices)},
				{"NODES", number((*skep.NetworkAddresses).GetNodes)},
				{"WAITING", number((*skep.NetworkAddresses).GetWaiting)},
			})
		},
	}
}

func newNetworkRemoveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm NETWORK…", Aliases: []string{"remove"}, Short: "Remove one or more networks", Args: arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, networkFinder(control), args, func(n *api.Network) error {
				if _, err := control.RemoveNetwork(c.Context(), &api.RemoveNetworkRequest{NetworkId: n.GetId()}); err != nil {
					return err
				}
				fmt.Fprintln(a.Out, n.GetId())
				return nil
			})
		},
	}
}
