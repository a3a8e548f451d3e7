package nodelinkserver

import (
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// JobStreams implements the JobStreams service.
type JobStreams struct {
	skep.UnimplementedJobStreamsServer
	Server *Server
}

// Attach implements skep.JobStreamsServer.
func (j JobStreams) Attach(stream skep.JobStreams_AttachServer) error {
	first, err := firstMessage(stream.Recv)
	if err != nil {
		return err
	}
	target, err := heldTask(j.Server.Store.Read(), first.GetTask())
	if err != nil {
		return err
	}
	if err := nodelink.CheckAttach(target.machine, target.task.GetSpec()); err != nil {
		return fmt.Errorf("node %s: %w", target.hostname(), err)
	}
	detail := "output"
	if nodelink.Interactive(first.GetStreams()) {
		detail = "input and output"
	}
	request := &skep.NodeAttach{TaskId: target.task.GetId(), Streams: first.GetStreams()}
	return j.Server.relay(stream.Context(), session{
		target: target, action: actionAttach, detail: detail,
		request: &skep.ManagerMessage{Message: &skep.ManagerMessage_Attach{Attach: request}},
		send:    stream.Send,
		recv:    func() (*skep.TunnelInput, error) { r, err := stream.Recv(); return r.GetInput(), err },
	})
}

// heldTask returns the selected task if it is prepared and waits to be started.
func heldTask(s *store.Snapshot, selector *skep.TaskSelector) (placed, error) {
	job, _ := s.Services.Get(selector.GetServiceId())
	t, _ := s.Tasks.Get(selector.GetInstance())
	node, onNode := s.Nodes.Get(t.GetNodeId())
	switch {
	case !state.Held(job.GetSpec().GetAnnotations()) || t.GetServiceId() != job.GetId() || !onNode:
		return placed{}, model.Errorf(model.NotFound, "task %.80q is not that of a held job", selector.GetInstance())
	case t.GetDesiredState() == api.TaskState_COMPLETE:
		return placed{}, nodelink.ErrNotHeld
	case t.GetDesiredState() != api.TaskState_READY || t.GetStatus().GetState() != api.TaskState_READY:
		return placed{}, model.Errorf(model.Precondition, "task %s is not ready to start", t.GetId())
	}
	return placed{task: t, machine: pair.MachineOf(s.Nodes.Get, node)}, nil
}
