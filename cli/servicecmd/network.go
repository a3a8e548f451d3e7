package servicecmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/sys/flagname"
	"skep/model"
)

// NewNetworkCommand returns "swarmctl network" and its subcommands.
func NewNetworkCommand(a *command.App) *cobra.Command {
	return command.NewGroup("network", "Manage networks",
		newNetworkCreateCommand(a), newNetworkListCommand(a), newNetworkInspectCommand(a), newNetworkIPAMCommand(a),
		newNetworkRemoveCommand(a), newNetworkCheckCommand(a))
}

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

func newNetworkCreateCommand(a *command.App) *cobra.Command {
	var name, driver, ipamDriver, from string
	var subnets subnetFlags
	spec := &api.NetworkSpec{}
	var labels, options *map[string]string
	c := &cobra.Command{
		Use: "create [NAME]", Short: "Create a network", Args: command.Arguments(0, 1),
		Long: `Create a network that spans the nodes.

Without --subnet, a subnet is allocated from the swarm's address pools. Only
containers can attach to it; native processes use their node's network.`,
		Example: "  swarmctl network create back\n  swarmctl network create back --subnet 10.7.0.0/20 --attachable\n  swarmctl network create mesh --ingress --subnet 10.9.0.0/16\n" +
			"  swarmctl network create lan --driver macvlan --config-from lan-settings",
		RunE: func(c *cobra.Command, args []string) error {
			name, _, err := NameArg(name, args)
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
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.CreateNetwork(c.Context(), &api.CreateNetworkRequest{Spec: spec})
			if err != nil {
				return err
			}
			a.Warn(model.NetworkWarnings(spec)...)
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
	labels = command.PairsFlag(f, "label", "l", "Set a label `KEY=VALUE`")
	f.StringVarP(&driver, "driver", "d", "", "Network `DRIVER`: overlay (default), or node-local bridge, ipvlan or macvlan")
	f.StringVar(&from, "config-from", "", "Copy the configuration from this config-only `NETWORK` on each node")
	options = command.PairsFlag(f, "opt", "", "Driver option `KEY[=VALUE]`, such as encrypted")
	flagname.AddAliases(f, map[string]string{"opts": "opt"})
	f.StringVar(&ipamDriver, "ipam-driver", "", "IP address management `DRIVER` (default: built in)")
	return c
}

func newNetworkListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.CommonFilters(command.NetworkName, output.SpecLabels, output.Filters[*api.Network]{
		"name":   output.ByText(command.NetworkName, strings.Contains),
		"driver": output.ByValue(func(n *api.Network) string { return n.GetDriverState().GetName() }),
	})
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List networks", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			networks, err := command.NetworkFinder(control).List(c.Context(), command.Query{})
			if err != nil {
				return err
			}
			slices.SortFunc(networks, func(x, y *api.Network) int { return strings.Compare(command.NetworkName(x), command.NetworkName(y)) })
			listing := output.Listing[*api.Network]{
				Filters: supported, Labels: output.SpecLabels[*api.Network],
				Columns: []output.Column[*api.Network]{
					{Title: "ID", Value: (*api.Network).GetId},
					{Title: "NAME", Value: command.NetworkName},
					{Title: "DRIVER", Value: func(n *api.Network) string { return n.GetDriverState().GetName() }},
					{Title: "SUBNET", Value: func(n *api.Network) string { return strings.Join(subnetsOf(n), ", ") }},
				},
			}
			return output.List(a.Console, options, networks, listing)
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func subnetsOf(n *api.Network) []string {
	var subnets []string
	for _, c := range n.GetIpam().GetConfigs() {
		subnets = append(subnets, c.GetSubnet())
	}
	return subnets
}

func newNetworkInspectCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "inspect NETWORK", Short: "Display details of a network", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			n, err := command.NetworkFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, n, func(s *output.Summary) {
				s.Line("ID", n.GetId())
				s.Line("Name", command.NetworkName(n))
				s.Line("Driver", n.GetDriverState().GetName())
				s.Labels("Driver option", n.GetDriverState().GetOptions())
				for _, c := range n.GetIpam().GetConfigs() {
					s.Line("Subnet", c.GetSubnet())
					s.Line("Range", c.GetRange())
					s.Line("Gateway", c.GetGateway())
				}
				for _, property := range []struct {
					is   bool
					name string
				}{{model.IsIngress(n.GetSpec()), "ingress"}, {n.GetSpec().GetAttachable(), "attachable"}, {n.GetSpec().GetInternal(), "internal"}} {
					if property.is {
						s.Line("Property", property.name)
					}
				}
				s.Labels("Label", n.GetSpec().GetAnnotations().GetLabels())
			})
		},
	}
}

func newNetworkIPAMCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "ipam", Short: "Display subnet and address usage", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			insight, err := a.Conn.Insight()
			if err != nil {
				return err
			}
			r, err := insight.Addresses(c.Context(), &skep.AddressesRequest{})
			if err != nil {
				return err
			}
			if a.Format == "json" {
				return output.Inspect(a.Console, r, nil)
			}
			number := func(of func(*skep.NetworkAddresses) uint64) func(*skep.NetworkAddresses) string {
				return func(n *skep.NetworkAddresses) string { return fmt.Sprint(of(n)) }
			}
			for _, p := range r.GetPools() {
				fmt.Fprintf(a.Out, "Pool %s: %d of %d subnets /%d in use\n", p.GetPrefix(), p.GetUsed(), p.GetSubnets(), p.GetSubnetBits())
			}
			fmt.Fprintln(a.Out)
			return output.PrintTable(a.Console, r.GetNetworks(), []output.Column[*skep.NetworkAddresses]{
				{Title: "NETWORK", Value: (*skep.NetworkAddresses).GetName},
				{Title: "SUBNET", Value: func(n *skep.NetworkAddresses) string { return strings.Join(n.GetSubnets(), ", ") }},
				{Title: "USED", Value: func(n *skep.NetworkAddresses) string {
					return fmt.Sprintf("%d/%d", n.GetTasks()+n.GetServices()+n.GetNodes(), n.GetSize())
				}},
				{Title: "TASKS", Value: number((*skep.NetworkAddresses).GetTasks)},
				{Title: "SERVICES", Value: number((*skep.NetworkAddresses).GetServices)},
				{Title: "NODES", Value: number((*skep.NetworkAddresses).GetNodes)},
				{Title: "WAITING", Value: number((*skep.NetworkAddresses).GetWaiting)},
			})
		},
	}
}

func newNetworkRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm NETWORK…", Aliases: []string{"remove"}, Short: "Remove one or more networks", Args: command.Arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, command.NetworkFinder(control), args, func(n *api.Network) error {
				if _, err := control.RemoveNetwork(c.Context(), &api.RemoveNetworkRequest{NetworkId: n.GetId()}); err != nil {
					return err
				}
				fmt.Fprintln(a.Out, n.GetId())
				return nil
			})
		},
	}
}
