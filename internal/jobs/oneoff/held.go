package oneoff

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/inputshim"
	"skep/internal/engine/nodelink"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// HeldJobs implements the HeldJobs service.
type HeldJobs struct {
	skep.UnimplementedHeldJobsServer
	Server *Server
}

// CreateHeldJob implements skep.HeldJobsServer.
func (h HeldJobs) CreateHeldJob(ctx context.Context, r *skep.CreateHeldJobRequest) (*skep.RunResponse, error) {
	request := &skep.RunRequest{ServiceId: r.GetServiceId(), Argv: r.GetArgv(), Env: r.GetEnv()}
	return h.Server.create(ctx, request, func(s *store.Snapshot, job *api.ServiceSpec) error {
		if err := override(job.GetTask(), r); err != nil {
			return err
		}
		hold(job, r.GetStreams())
		return placeForAttach(s, job.GetTask(), nodelink.Interactive(r.GetStreams()) || Overrides(r))
	})
}

// StartHeldJob implements skep.HeldJobsServer. It bypasses UpdateService, which would replace the task.
func (h HeldJobs) StartHeldJob(ctx context.Context, r *skep.StartHeldJobRequest) (*skep.StartHeldJobResponse, error) {
	return &skep.StartHeldJobResponse{}, h.Server.Store.Update(ctx, func(tx *store.Tx) error {
		job, _ := tx.Services.Get(r.GetServiceId())
		t, _ := tx.Tasks.Get(r.GetTaskId())
		switch {
		case !state.IsOneOff(job.GetSpec()) || t.GetServiceId() != job.GetId():
			return model.Errorf(model.NotFound, "task %.80q is not that of a one-off job: it may have been removed", r.GetTaskId())
		case !state.Held(job.GetSpec().GetAnnotations()):
			return nil
		case !model.Wanted(t.GetDesiredState()) || model.Terminal(t.GetStatus().GetState()):
			return model.Errorf(model.Precondition, "the task ended before it was started")
		}
		job = proto.CloneOf(job)
		delete(job.Spec.Annotations.Labels, state.HeldLabel)
		return tx.Update(job)
	})
}

// hold makes a job wait for its caller, and gives its container the requested streams.
func hold(job *api.ServiceSpec, streams *skep.TaskStreams) {
	job.Annotations.Labels[state.HeldLabel] = "true"
	c := job.GetTask().GetContainer()
	if c == nil {
		return
	}
	c.Labels[state.HeldLabel] = "true"
	c.OpenStdin, c.Tty = streams.GetStdin(), streams.GetTerminal() != nil
	job.Task.LogDriver.Options["mode"] = "non-blocking" // a slow log would hold up the attached streams
	if nodelink.NeedsInputShim(streams) {
		c.Command = inputshim.Wrap(c.GetCommand())
		c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_VOLUME, Target: inputshim.Dir})
	}
}

// placeForAttach fails if no suitable node can attach to the task. Otherwise it keeps a task that has
// no other way to run from the nodes that cannot.
func placeForAttach(s *store.Snapshot, task *api.TaskSpec, mustAttach bool) error {
	var (
		able    bool
		unable  []string
		refusal error
	)
	for n := range s.Nodes.All() {
		if !fit.Available(n) || !model.Suits(n, task) {
			continue
		}
		m := pair.MachineOf(s.Nodes.Get, n)
		if err := nodelink.CheckAttach(m, task); err != nil {
			unable, refusal = append(unable, m.Engine.GetId()), fmt.Errorf("node %s: %w", state.NodeName(m.Engine), err)
		} else {
			able = true
		}
	}
	if !able {
		return refusal // nil without any node, which the scheduler explains
	}
	if mustAttach && !hasLocalData(task) { // volume claims may require one of those nodes
		for _, id := range unable {
			constrain(task, "node.id!="+id)
		}
	}
	return nil
}
