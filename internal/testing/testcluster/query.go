package testcluster

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/client"
)

// Control returns a control API client for a machine's socket.
func (c *Cluster) Control(name string) api.ControlClient {
	c.t.Helper()
	return c.Machine(name).Client().Control
}

// Status returns a machine's local status, or nil if swarmd does not respond.
func (c *Cluster) Status(name string) *skep.StatusResponse {
	c.t.Helper()
	m := c.Machine(name)
	if !m.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
	defer cancel()
	info, err := m.Client().Local.Status(ctx, &skep.StatusRequest{})
	if err != nil {
		return nil
	}
	return info
}

// Ask calls f on each running manager in turn, with a timeout, until a call succeeds.
func (c *Cluster) Ask(f func(ctx context.Context, m client.Clients) error) error {
	c.t.Helper()
	err := fmt.Errorf("no manager is running")
	for _, name := range c.names {
		if info := c.Status(name); !info.GetManager() {
			continue
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
		err = f(ctx, c.Machine(name).Client())
		cancel()
		if err == nil {
			return nil
		}
	}
	return err
}

// Node returns a machine's node object.
func (c *Cluster) Node(name string) (*api.Node, error) {
	c.t.Helper()
	var found *api.Node
	id := c.Status(name).GetNodeId()
	err := c.Ask(func(ctx context.Context, m client.Clients) error {
		r, err := m.Control.ListNodes(ctx, &api.ListNodesRequest{})
		if err != nil {
			return err
		}
		for _, n := range r.GetNodes() {
			if n.GetId() == id || id == "" && n.GetDescription().GetHostname() == name {
				found = n
				return nil
			}
		}
		return fmt.Errorf("%s is not in the swarm", name)
	})
	return found, err
}

// Swarm returns the cluster object.
func (c *Cluster) Swarm() *api.Cluster {
	c.t.Helper()
	var swarm *api.Cluster
	c.Await("the cluster object", awaitTimeout, func() error {
		return c.Ask(func(ctx context.Context, m client.Clients) error {
			r, err := m.Control.ListClusters(ctx, &api.ListClustersRequest{})
			if err != nil {
				return err
			}
			if len(r.GetClusters()) != 1 {
				return fmt.Errorf("there are %d clusters", len(r.GetClusters()))
			}
			swarm = r.GetClusters()[0]
			return nil
		})
	})
	return swarm
}

// SetRole sets a node's desired role. It does not retry on a version conflict.
func (c *Cluster) SetRole(name string, role api.NodeRole) error {
	c.t.Helper()
	c.Logf("set role of %s to %v", name, role)
	node, err := c.Node(name)
	if err != nil {
		return err
	}
	spec := proto.CloneOf(node.GetSpec())
	spec.DesiredRole = role
	return c.Ask(func(ctx context.Context, m client.Clients) error {
		_, err := m.Control.UpdateNode(ctx, &api.UpdateNodeRequest{NodeId: node.GetId(), NodeVersion: node.GetMeta().GetVersion(), Spec: spec})
		return err
	})
}

// RemoveNode removes a machine's node from the swarm, trying each manager once.
func (c *Cluster) RemoveNode(name string, force bool) error {
	c.t.Helper()
	c.Logf("remove node %s (force: %v)", name, force)
	node, err := c.Node(name)
	if err != nil {
		return err
	}
	return c.Ask(func(ctx context.Context, m client.Clients) error {
		_, err := m.Control.RemoveNode(ctx, &api.RemoveNodeRequest{NodeId: node.GetId(), Force: force})
		return err
	})
}

// Nodes returns all node objects.
func (c *Cluster) Nodes() []*api.Node {
	c.t.Helper()
	var nodes []*api.Node
	c.Await("the nodes", awaitTimeout, func() error {
		return c.Ask(func(ctx context.Context, m client.Clients) error {
			r, err := m.Control.ListNodes(ctx, &api.ListNodesRequest{})
			nodes = r.GetNodes()
			return err
		})
	})
	return nodes
}
