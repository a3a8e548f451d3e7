package cli

import (
	"context"
	"iter"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/control/orchestrator"
)

// convergence returns the status of services by ID. Services that no longer exist are omitted.
func (c *connection) convergence(ctx context.Context, services ...*api.Service) (map[string]*skep.ServiceConvergence, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	conn = retryingConn{conn, c.notices}
	ids := make([]string, len(services))
	for i, s := range services {
		ids[i] = s.Id
	}
	r, err := skep.NewServiceInsightClient(conn).Convergence(ctx, &skep.ConvergenceRequest{ServiceIds: ids})
	if isUnimplemented(err) {
		return localConvergence(ctx, api.NewControlClient(conn), ids)
	}
	return r.GetServices(), err
}

// localConvergence runs the manager's computation on downloaded tasks, for managers that lack the
// Convergence RPC.
func localConvergence(ctx context.Context, control api.ControlClient, ids []string) (map[string]*skep.ServiceConvergence, error) {
	listed, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	nodes := nodeSet{}
	for _, n := range listed.Nodes {
		nodes[n.Id] = n
	}
	statuses := map[string]*skep.ServiceConvergence{}
	for _, id := range ids {
		// Read the tasks first, so that an update that changed them is visible on the service.
		tasks, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{id}}})
		if err != nil {
			return nil, err
		}
		switch r, err := control.GetService(ctx, &api.GetServiceRequest{ServiceId: id}); {
		case err == nil:
			statuses[id] = orchestrator.Convergence(r.Service, slices.Values(tasks.Tasks), nodes)
		case status.Code(err) != codes.NotFound:
			return nil, err
		}
	}
	return statuses, nil
}

// nodeSet implements [orchestrator.Nodes].
type nodeSet map[string]*api.Node

func (s nodeSet) Get(id string) (*api.Node, bool) { return s[id], s[id] != nil }
func (s nodeSet) All() iter.Seq[*api.Node]        { return maps.Values(s) }
