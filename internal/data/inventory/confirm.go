package inventory

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// ConfirmClaims implements skep.LocalVolumesServer.
func (s *Server) ConfirmClaims(ctx context.Context, r *skep.ConfirmClaimsRequest) (*skep.ConfirmClaimsResponse, error) {
	switch machines := s.machinesWithoutDisk(ctx, r); len(machines) {
	case 0:
		confirmed, err := s.confirm(ctx, r)
		return &skep.ConfirmClaimsResponse{Confirmed: confirmed}, err
	case 1:
		return s.acceptFolder(ctx, machines[0], r)
	default:
		var nodes []string
		for _, m := range machines {
			nodes = append(nodes, pair.Ref(s.Store.Read().Nodes.All(), m.Engine))
		}
		slices.Sort(nodes)
		return nil, errSeveralNodes(r, nodes...)
	}
}

func errSeveralNodes(r *skep.ConfirmClaimsRequest, nodes ...string) error {
	return model.Errorf(model.Invalid, "folder %.200q is on several nodes: choose one of %s with --node", r.GetVolume(), strings.Join(nodes, ", "))
}

// confirm confirms the claims that r names, and returns them.
func (s *Server) confirm(ctx context.Context, r *skep.ConfirmClaimsRequest) (confirmed []*skep.VolumeClaim, _ error) {
	current, err := s.Current(ctx)
	if err != nil {
		return nil, err
	}
	err = s.Store.Update(ctx, func(tx *store.Tx) error {
		writes, err := claims.NewIndex(tx.Snapshot).Confirmed(tx.Snapshot, claims.NewIndex(current), r, tx.Now())
		if err != nil {
			return err
		}
		confirmed = writes.Claims()
		return writes.Apply(tx)
	})
	return confirmed, err
}

// machinesWithoutDisk returns the machines that r may mean, and on which the disk with its folder is not mounted.
// A machine that does not answer is left out: its tasks start anyway.
func (s *Server) machinesWithoutDisk(ctx context.Context, r *skep.ConfirmClaimsRequest) []pair.Machine {
	if !path.IsAbs(r.GetVolume()) {
		return nil
	}
	request := &skep.NodeCheckFolders{Folders: []string{path.Clean(r.GetVolume())}}
	var found []pair.Machine
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, m := range claims.Paired(s.Store.Read()) {
		if !slices.Contains([]string{"", m.Engine.GetId(), m.Swarmd.GetId(), state.NodeName(m.Engine)}, r.GetNode()) {
			continue
		}
		calls.Go(func() {
			if reply, _ := checkFolders(ctx, s.Ask, m, request); len(reply.GetUnmounted()) > 0 {
				mu.Lock()
				defer mu.Unlock()
				found = append(found, m)
			}
		})
	}
	calls.Wait()
	return found
}

// acceptFolder lets the tasks on m use a folder without its disk, and confirms the claims to it there, if it has any.
func (s *Server) acceptFolder(ctx context.Context, m pair.Machine, r *skep.ConfirmClaimsRequest) (*skep.ConfirmClaimsResponse, error) {
	node := state.NodeName(m.Engine)
	for _, c := range claims.List(s.Store.Read()) {
		mayBeMeant := r.GetNode() == "" && c.Volume == r.GetVolume() && claims.StateOf(c).Places()
		if mayBeMeant && c.Hostname != node {
			return nil, errSeveralNodes(r, node, c.Hostname)
		}
	}
	confirmed, err := s.confirm(ctx, &skep.ConfirmClaimsRequest{Volume: r.GetVolume(), Node: m.Engine.GetId()})
	if err != nil && model.KindOf(err) != model.NotFound {
		return nil, err
	}
	reply, err := checkFolders(ctx, s.Ask, m, &skep.NodeCheckFolders{Folders: []string{path.Clean(r.GetVolume())}, Accept: true})
	if err != nil {
		return nil, model.Errorf(model.Unavailable, "node %s has not accepted folder %.200q; try again: %.500s", node, r.GetVolume(), err)
	}
	response := &skep.ConfirmClaimsResponse{Confirmed: confirmed}
	if accepted := reply.GetUnmounted(); len(accepted) > 0 { // otherwise its disk has been mounted meanwhile
		response.Accepted, response.AcceptedOn = accepted[0], node
	}
	return response, nil
}
