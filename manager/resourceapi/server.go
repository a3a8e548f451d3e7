package resourceapi

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/internal/project/hostsettings"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// maxAttachments limits the attachments per node. Each uses an address and manager memory.
const maxAttachments = 1000

// Server serves ResourceAllocator. Both fields are required.
type Server struct {
	api.UnimplementedResourceAllocatorServer
	Store *store.Store
	NewID func() string
}

// AttachNetwork attaches a container on the calling node to a network, given by ID or name.
// The node receives the address with its assignments.
func (s *Server) AttachNetwork(ctx context.Context, r *api.AttachNetworkRequest) (*api.AttachNetworkResponse, error) {
	target := r.GetConfig().GetTarget()
	if target == "" {
		return nil, model.Errorf(model.Invalid,
			"invalid argument: no network specified; set config.target")
	}
	if err := model.CheckWellFormed("attachment", r.GetConfig()); err != nil {
		return nil, err
	}
	node := rpc.Caller(ctx).NodeID
	// Counted outside the transaction to keep it short. Concurrent calls may exceed the limit
	// slightly.
	if attachments(s.Store.Read(), node) >= maxAttachments {
		return nil, model.Errorf(model.Exhausted,
			"this node has reached the limit of %d containers attached to swarm networks; remove one first", maxAttachments)
	}
	id := s.NewID()
	err := s.Store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Networks.Get(target)
		if !ok {
			if n, ok = tx.Networks.Named(target); !ok {
				return model.Errorf(model.NotFound, "network %.80q not found", target)
			}
		}
		if problem := enginesafe.NetworkProblem(n); problem != "" {
			return model.Errorf(model.Precondition, "%s", problem)
		}
		config := model.Shallow(r.GetConfig())
		config.Target = n.GetId()
		attachment := &api.Task{
			Id: id, NodeId: node, DesiredState: api.TaskState_RUNNING,
			Status: &api.TaskStatus{State: api.TaskState_NEW, Timestamp: timestamppb.New(tx.Now()), Message: "created"},
			Spec: &api.TaskSpec{
				Runtime:  &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{ContainerId: r.GetContainerId()}},
				Networks: []*api.NetworkAttachmentConfig{config},
			},
		}
		ofTask := hostsettings.Attachment(tx.Snapshot, attachment)
		if !ofTask && !n.GetSpec().GetAttachable() {
			return model.Errorf(model.Denied,
				"network %.80q is not attachable: standalone containers need a network created with --attachable",
				n.GetSpec().GetAnnotations().GetName())
		}
		return tx.Create(attachment)
	})
	if err != nil {
		return nil, err
	}
	return &api.AttachNetworkResponse{AttachmentId: id}, nil
}

// attachments counts the containers that a node has attached.
func attachments(s *store.Snapshot, node string) (n int) {
	for t := range s.TasksOn(node) {
		if t.GetSpec().GetAttachment() != nil {
			n++
		}
	}
	return n
}

// DetachNetwork removes one of the calling node's attachments.
func (s *Server) DetachNetwork(ctx context.Context, r *api.DetachNetworkRequest) (*api.DetachNetworkResponse, error) {
	id := r.GetAttachmentId()
	if id == "" {
		return nil, model.Errorf(model.Invalid,
			"invalid argument: no attachment specified; set attachment_id")
	}
	err := s.Store.Update(ctx, func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(id)
		switch {
		case !ok:
			return model.Errorf(model.NotFound, "attachment %.80q not found", id)
		case t.GetNodeId() != rpc.Caller(ctx).NodeID || t.GetSpec().GetAttachment() == nil:
			return model.Errorf(model.Denied, "%.80q is not an attachment of this node", id)
		}
		return tx.Delete(t)
	})
	if err != nil {
		return nil, err
	}
	return &api.DetachNetworkResponse{}, nil
}
