package inventory

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func TestConfirmAcceptsAFolderOnOneNode(t *testing.T) {
	t.Parallel()
	s := newServer(t, new(atomic.Pointer[error]))
	for id, record := range map[string]pair.Record{"b": {Swarmd: "bd"}, "bd": {Engine: "b"}} {
		n := &api.Node{Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{Hostname: "b"}}
		write(t, s, func(tx *store.Tx) error { return tx.Create(pair.WithRecord(n, record)) })
	}
	var accepted sync.Map // by node ID
	report := s.Ask
	s.Ask = func(ctx context.Context, m pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
		check, reply := request.GetCheckFolders(), &skep.NodeFolders{}
		if check == nil {
			return report(ctx, m, request)
		}
		if _, done := accepted.Load(m.Engine.Id); !done {
			reply.Unmounted = []*skep.UnmountedFolder{{Path: check.Folders[0], MountPoint: "/media"}}
		}
		if check.Accept {
			accepted.Store(m.Engine.Id, true)
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Folders{Folders: reply}}, nil
	}
	confirm := func(node string) (*skep.ConfirmClaimsResponse, error) {
		return s.ConfirmClaims(t.Context(), &skep.ConfirmClaimsRequest{Volume: "/media/app", Node: node})
	}
	if _, err := confirm(""); err == nil || !strings.Contains(err.Error(), "choose one of a, b with --node") {
		t.Errorf("got %v for a folder on two nodes", err)
	}
	if r, err := confirm("a"); err != nil || r.AcceptedOn != "a" || r.Accepted.GetMountPoint() != "/media" {
		t.Errorf("got %v and %v without a claim", r, err)
	}
	if _, err := confirm("a"); model.KindOf(err) != model.NotFound {
		t.Errorf("got %v for a folder that has been accepted", err)
	}
	claim := &skep.VolumeClaim{Volume: "/media/app", Source: "/media/app", Service: "db", Slot: 1, NodeId: "a", Hostname: "a"}
	write(t, s, func(tx *store.Tx) error { return collection.VolumeClaims().Put(tx, claim) })
	if _, err := confirm(""); model.KindOf(err) != model.Invalid {
		t.Errorf("got %v, although the claim on the other node may be meant", err)
	}
}
