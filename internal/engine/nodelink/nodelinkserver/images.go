package nodelinkserver

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// NodeImages implements the NodeImages service.
type NodeImages struct {
	skep.UnimplementedNodeImagesServer
	Store *store.Store
	Links *Links
}

// ReadNodeImage implements skep.NodeImagesServer.
func (s NodeImages) ReadNodeImage(r *skep.ReadNodeImageRequest, stream grpc.ServerStreamingServer[skep.BlobChunk]) error {
	snapshot := s.Store.Read()
	node, exists := snapshot.Nodes.Get(r.GetNodeId())
	if !exists {
		return model.Errorf(model.NotFound, "node %.80q not found", r.GetNodeId())
	}
	if err := s.copyImage(pair.MachineOf(snapshot.Nodes.Get, node), r, stream); err != nil {
		return fmt.Errorf("node %s: %w", state.NodeName(node), err)
	}
	return nil
}

func (s NodeImages) copyImage(m pair.Machine, r *skep.ReadNodeImageRequest, to grpc.ServerStreamingServer[skep.BlobChunk]) error {
	ctx, cancel := context.WithCancel(to.Context())
	defer cancel()
	from, err := s.Links.open(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_ReadImage{ReadImage: r}})
	if err != nil {
		return err
	}
	for {
		message, err := receive(from)
		if err != nil {
			return err
		}
		if _, isComplete := message.GetOutput().GetOutput().(*skep.TunnelOutput_Exit); isComplete {
			return nil
		}
		if err := to.Send(&skep.BlobChunk{Data: message.GetOutput().GetStdout()}); err != nil {
			return err
		}
	}
}
