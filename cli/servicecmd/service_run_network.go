package servicecmd

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
)

// Two seconds after a task was deleted, its engine removes those of its networks that no running container uses. A
// one-off task that is prepared by then loses its network. This file keeps one run from doing that to the next.

const (
	// networkCleanup covers the engine's delay, and the time until it learns of the deletion.
	networkCleanup = 3 * time.Second
	maxRunAttempts = 4
)

var (
	missingNetwork = regexp.MustCompile(`network \S+ not found`)
	errLostNetwork = errors.New("nothing was run")
)

// RunOneOff runs a task and returns its exit status. It replaces a task that has lost its network before it started.
func RunOneOff(ctx context.Context, a *command.App, name string, request *skep.CreateHeldJobRequest) (int, error) {
	for attempt := 1; ; attempt++ {
		code, err := tryOneOff(ctx, a, name, request)
		if !errors.Is(err, errLostNetwork) || attempt == maxRunAttempts {
			return code, err
		}
	}
}

// lostNetwork reports whether err says that a task which was never started lacks a network.
func (o *oneOff) lostNetwork(err error) bool {
	return err != nil && !o.attached && missingNetwork.MatchString(err.Error())
}

// awaitNetworkCleanup returns once the removal of the job can no longer take a network from another run. It does not
// wait if other tasks keep the networks in use, as is usual.
func (o *oneOff) awaitNetworkCleanup(ctx context.Context) {
	if len(o.prepared.GetNetworks()) == 0 || o.prepared.GetNodeId() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	onNode := &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{NodeIds: []string{o.prepared.NodeId}}}
	for deleted := false; !deleted; {
		listed, err := o.control.ListTasks(ctx, onNode)
		if err != nil || networksStayInUse(o.prepared, listed.Tasks) {
			return
		}
		deleted = !slices.ContainsFunc(listed.Tasks, func(t *api.Task) bool { return t.Id == o.prepared.Id })
		delay := command.PollInterval
		if deleted {
			delay = networkCleanup
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}

func networksStayInUse(removed *api.Task, onNode []*api.Task) bool {
	used := map[string]bool{}
	for _, t := range onNode {
		if t.Id == removed.Id || t.GetStatus().GetState() != api.TaskState_RUNNING {
			continue
		}
		for _, attachment := range t.Networks {
			used[attachment.GetNetwork().GetId()] = true
		}
	}
	return !slices.ContainsFunc(removed.Networks, func(a *api.NetworkAttachment) bool { return !used[a.GetNetwork().GetId()] })
}
