package controlapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// errNodeChanged aborts the removal of a node that is no longer due for pruning.
var errNodeChanged = errors.New("the node has changed")

// PruneNodes removes long-dead workers one by one. Each removal checks the node again, so a node that
// returns in the meantime is kept.
func (m *maintenance) PruneNodes(ctx context.Context, r *skep.PruneNodesRequest) (*skep.PruneNodesResponse, error) {
	if err := checkPositive("the time that nodes must be down for", r.GetDownFor()); err != nil {
		return nil, err
	}
	s, members, cutoff := m.control.store.Read(), m.control.membersByNode(), m.control.now().Add(-r.GetDownFor().AsDuration())
	check := func(snapshot *store.Snapshot, machine pair.Machine) error {
		if since, down := downSince(machine); !down || since.After(cutoff) {
			return errNodeChanged
		}
		if machine.Swarmd.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER {
			return model.Errorf(model.Precondition, "it is a manager; demote it first")
		}
		return checkRemoval(snapshot, machine, members, false)
	}
	response := &skep.PruneNodesResponse{}
	for machine := range pair.Machines(s.Nodes.Get, slices.Values(slices.SortedFunc(s.Nodes.All(), compareHostnames))) {
		n := machine.Engine
		err := check(s, machine)
		if err == nil && !r.GetDryRun() {
			err = m.control.removeNode(ctx, n.GetId(), check)
		}
		switch hostname := n.GetDescription().GetHostname(); {
		case err == nil:
			since, _ := downSince(machine)
			response.Nodes = append(response.Nodes, &skep.PrunedNode{Id: n.GetId(), Hostname: hostname, DownSince: timestamppb.New(since)})
		case errors.Is(err, errNodeChanged), model.KindOf(err) == model.NotFound:
		case model.KindOf(err) == model.Precondition:
			response.Skipped = append(response.Skipped, &skep.SkippedObject{Id: n.GetId(), Name: cmp.Or(hostname, n.GetId()), Reason: err.Error()})
		default:
			return nil, err
		}
	}
	return response, nil
}

func compareHostnames(a, b *api.Node) int {
	return cmp.Or(strings.Compare(a.GetDescription().GetHostname(), b.GetDescription().GetHostname()), strings.Compare(a.GetId(), b.GetId()))
}

// downSince reports whether both halves of a machine are down, and when either was last written. A
// later write than the one that marked it down only makes the downtime look shorter.
func downSince(m pair.Machine) (since time.Time, down bool) {
	for _, n := range m.Nodes() {
		if !model.NodeLost(n) {
			return time.Time{}, false
		}
		if at := n.GetMeta().GetUpdatedAt().AsTime(); at.After(since) {
			since = at
		}
	}
	return since, true
}
