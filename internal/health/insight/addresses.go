package insight

import (
	"context"

	"skep/api/skep"
	"skep/manager/allocator"
	"skep/model"
	"skep/store"
)

// Addresses reports subnet and address usage. It scans every task.
func (s *Server) Addresses(_ context.Context, req *skep.AddressesRequest) (*skep.AddressesResponse, error) {
	if id := req.GetNetworkId(); id != "" {
		return subnetAddresses(s.cfg.Store.Read(), id)
	}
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

func subnetAddresses(s *store.Snapshot, networkID string) (*skep.AddressesResponse, error) {
	network, ok := s.Networks.Get(networkID)
	if !ok {
		return nil, model.Errorf(model.NotFound, "network %.80q not found", networkID)
	}
	r := &skep.AddressesResponse{}
	for _, u := range allocator.SubnetUsage(s, network) {
		r.Subnets = append(r.Subnets, &skep.SubnetAddresses{Prefix: u.Prefix.String(), InUse: u.InUse, Available: u.Available})
	}
	return r, nil
}
