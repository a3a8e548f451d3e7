package insight

import (
	"context"

	"skep/api/skep"
	"skep/control/allocator"
)

// Addresses reports subnet and address usage. It scans every task.
func (s *Server) Addresses(context.Context, *skep.AddressesRequest) (*skep.AddressesResponse, error) {
	pools, spaces := allocator.Usage(s.cfg.Store.Read())
	r := &skep.AddressesResponse{}
	for _, p := range pools {
		r.Pools = append(r.Pools, &skep.AddressPool{Prefix: p.Prefix.String(), SubnetBits: uint32(p.SubnetBits), Subnets: p.Subnets, Used: p.Used})
	}
	for _, space := range spaces {
		n := &skep.NetworkAddresses{
			NetworkId: space.Network.GetId(), Name: space.Network.GetSpec().GetAnnotations().GetName(),
			Size: space.Size, Tasks: space.Tasks, Services: space.Services, Nodes: space.Nodes, Waiting: space.Waiting,
		}
		for _, c := range space.Network.GetIpam().GetConfigs() {
			n.Subnets = append(n.Subnets, c.GetSubnet())
		}
		r.Networks = append(r.Networks, n)
	}
	return r, nil
}
