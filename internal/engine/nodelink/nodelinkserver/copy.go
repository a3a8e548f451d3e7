package nodelinkserver

import (
	"context"
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/internal/state/pair"
	"skep/model"
)

// Copy is a caller's stream that copies files into or out of the container of a task.
type Copy struct {
	Task    *api.Task
	Request *skep.NodeCopy
	Send    func(*skep.TunnelOutput) error
	Recv    func() (*skep.TunnelInput, error)
}

// RelayCopy records a copy like a command, and carries it to the task's node.
func (s *Server) RelayCopy(ctx context.Context, c Copy) error {
	snapshot := s.Store.Read()
	node, exists := snapshot.Nodes.Get(c.Task.GetNodeId())
	if !exists {
		return model.Errorf(model.NotFound, "the node that had the container was removed: start the service first")
	}
	direction := "from"
	if c.Request.GetOperation().GetUpload() != nil {
		direction = "to"
	}
	return s.relay(ctx, session{
		target: placed{task: c.Task, machine: pair.MachineOf(snapshot.Nodes.Get, node)},
		action: nodelink.CopyAction, detail: fmt.Sprintf("%s %.120q", direction, c.Request.GetOperation().GetPath()),
		request: &skep.ManagerMessage{Message: &skep.ManagerMessage_Copy{Copy: c.Request}},
		send:    c.Send, recv: c.Recv,
	})
}
