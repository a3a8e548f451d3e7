package convert

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
)

var (
	nodeRoles = enum[api.NodeRole, swarm.NodeRole]{
		api.NodeRole_WORKER:  swarm.NodeRoleWorker,
		api.NodeRole_MANAGER: swarm.NodeRoleManager,
	}
	nodeAvailabilities = enum[api.NodeSpec_Availability, swarm.NodeAvailability]{
		api.NodeSpec_ACTIVE: swarm.NodeAvailabilityActive,
		api.NodeSpec_PAUSE:  swarm.NodeAvailabilityPause,
		api.NodeSpec_DRAIN:  swarm.NodeAvailabilityDrain,
	}
	nodeStates = enum[api.NodeStatus_State, swarm.NodeState]{
		api.NodeStatus_UNKNOWN:      swarm.NodeStateUnknown,
		api.NodeStatus_DOWN:         swarm.NodeStateDown,
		api.NodeStatus_READY:        swarm.NodeStateReady,
		api.NodeStatus_DISCONNECTED: swarm.NodeStateDisconnected,
	}
	reachabilities = enum[api.RaftMemberStatus_Reachability, swarm.Reachability]{
		api.RaftMemberStatus_UNKNOWN:     swarm.ReachabilityUnknown,
		api.RaftMemberStatus_UNREACHABLE: swarm.ReachabilityUnreachable,
		api.RaftMemberStatus_REACHABLE:   swarm.ReachabilityReachable,
	}
)

// Node returns the Docker form of a node.
func Node(n *api.Node) swarm.Node {
	out := swarm.Node{
		ID:   n.GetId(),
		Meta: meta(n.GetMeta()),
		Spec: swarm.NodeSpec{
			Annotations:  annotations(n.GetSpec().GetAnnotations()),
			Role:         nodeRoles[n.GetSpec().GetDesiredRole()],
			Availability: nodeAvailabilities[n.GetSpec().GetAvailability()],
		},
		Description: nodeDescription(n.GetDescription()),
		Status:      swarm.NodeStatus{State: nodeStates[n.GetStatus().GetState()], Message: n.GetStatus().GetMessage(), Addr: n.GetStatus().GetAddr()},
	}
	if m := n.GetManagerStatus(); m != nil {
		out.ManagerStatus = &swarm.ManagerStatus{Leader: m.Leader, Reachability: reachabilities[m.Reachability], Addr: m.Addr}
	}
	return out
}

func nodeDescription(d *api.NodeDescription) swarm.NodeDescription {
	return swarm.NodeDescription{
		Hostname:  d.GetHostname(),
		Platform:  platform(d.GetPlatform()),
		Resources: resources(d.GetResources()),
		Engine: swarm.EngineDescription{
			EngineVersion: d.GetEngine().GetEngineVersion(),
			Labels:        d.GetEngine().GetLabels(),
			Plugins: each(d.GetEngine().GetPlugins(), func(p *api.PluginDescription) swarm.PluginDescription {
				return swarm.PluginDescription{Type: p.Type, Name: p.Name}
			}),
		},
		TLSInfo: swarm.TLSInfo{
			TrustRoot:           string(d.GetTlsInfo().GetTrustRoot()),
			CertIssuerSubject:   d.GetTlsInfo().GetCertIssuerSubject(),
			CertIssuerPublicKey: d.GetTlsInfo().GetCertIssuerPublicKey(),
		},
		CSIInfo: each(d.GetCsiInfo(), func(c *api.NodeCSIInfo) swarm.NodeCSIInfo {
			out := swarm.NodeCSIInfo{PluginName: c.PluginName, NodeID: c.NodeId, MaxVolumesPerNode: c.MaxVolumesPerNode}
			if t := c.AccessibleTopology; t != nil {
				out.AccessibleTopology = &swarm.Topology{Segments: t.Segments}
			}
			return out
		}),
	}
}

// ParseNodeUpdate converts a node spec that replaces old.
func ParseNodeUpdate(old *api.NodeSpec, s swarm.NodeSpec) (*api.NodeSpec, error) {
	var p parser
	if s.Role == "" || s.Availability == "" {
		p.fail("Role and Availability are required: an update replaces the whole node spec")
	}
	out := &api.NodeSpec{
		Annotations:  parseAnnotations(s.Annotations),
		DesiredRole:  nodeRoles.parse(&p, "Role", s.Role),
		Availability: nodeAvailabilities.parse(&p, "Availability", s.Availability),
		Membership:   old.GetMembership(),
	}
	return out, p.err
}
