package exchange

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/docker/taskfiles"
	"skep/internal/state"
	"skep/model"
)

// Node serves the requests for one engine.
type Node struct {
	docker func(context.Context) *client.Client
	files  taskfiles.Dir
	// turn orders the steps. That of a former leader may still be under way.
	turn chan struct{}
}

// New returns a Node. docker returns a client for one operation.
func New(docker func(context.Context) *client.Client, files taskfiles.Dir) *Node {
	return &Node{docker: docker, files: files, turn: make(chan struct{}, 1)}
}

// Serve takes one step. After an error, a repeat may succeed.
func (n *Node) Serve(ctx context.Context, r *skep.NodeHostRequest) (*skep.NodeHostReply, error) {
	docker := n.docker(ctx)
	if survey := r.GetSurvey(); survey != nil {
		lacking, err := lacking(ctx, docker, survey.GetNeeds())
		return &skep.NodeHostReply{Lacking: lacking}, err
	}
	select {
	case n.turn <- struct{}{}:
		defer func() { <-n.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	reply := &skep.NodeHostReply{}
	var err error
	switch step := r.GetStep().(type) {
	case *skep.NodeHostRequest_Exchange:
		if err = n.exchange(ctx, docker, step.Exchange); err == nil {
			err = checkDrivers(ctx, docker, step.Exchange)
		}
	case *skep.NodeHostRequest_Start:
		reply, err = startClient(ctx, docker, step.Start)
	case *skep.NodeHostRequest_Cleanup:
		err = n.cleanUp(ctx, docker, step.Cleanup)
	default:
		err = model.Errorf(model.Unimplemented, "its swarmd does not know this request: upgrade it")
	}
	if refused, ok := errors.AsType[refusal](err); ok {
		return &skep.NodeHostReply{Refusal: strings.ToValidUTF8(fmt.Sprintf("%.2000s", refused), "")}, nil
	}
	return reply, err
}

// refusal is an error after which a repeat would not help.
type refusal struct{ error }

// errGone is the refusal for a container that someone has removed.
var errGone = refusal{errors.New("its container was removed before it had started")}

// cleanUp removes what an engine's agent has missed, because it stopped or removed a task during a step. It also
// removes the files of the tasks that have ended.
func (n *Node) cleanUp(ctx context.Context, docker *client.Client, r *skep.HostCleanup) error {
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", state.HostAppliedLabel)})
	errs := []error{err}
	for _, c := range found.Items {
		id := c.Labels[state.HostAppliedLabel]
		named := func(suffix string) bool {
			return slices.ContainsFunc(c.Names, func(name string) bool { return strings.HasSuffix(name, suffix) })
		}
		unfinished := named("." + id + newSuffix)
		if fromImage := !unfinished && !named("."+id); fromImage || slices.Contains(r.GetLive(), id) {
			continue
		}
		runs := c.State == container.StateRunning || c.State == container.StatePaused
		if runs && !container.NetworkMode(c.HostConfig.NetworkMode).IsContainer() {
			continue // the agent has started it, and stops it with its grace period
		}
		if runs && slices.Contains(r.GetEnded(), id) && ranBefore(ctx, docker, c.ID) {
			continue // a client of the engine has started it again, and package endedtasks decides what becomes of it
		}
		if runs {
			_, err := docker.ContainerStop(ctx, c.ID, client.ContainerStopOptions{})
			errs = append(errs, ignoreNotFound(err))
		}
		if unfinished || !slices.Contains(r.GetEnded(), id) {
			errs = append(errs, remove(ctx, docker, c.ID))
		}
	}
	withFiles, err := n.files.Tasks()
	for _, id := range withFiles {
		if !slices.Contains(r.GetLive(), id) {
			errs = append(errs, n.files.Remove(id))
		}
	}
	_ = os.Remove(string(n.files)) // fails while tasks have files there
	return errors.Join(append(errs, err)...)
}

// ranBefore reports whether a container is known to have exited at least once.
func ranBefore(ctx context.Context, docker *client.Client, id string) bool {
	c, err := inspect(ctx, docker, id)
	if err != nil {
		return false
	}
	finished, err := time.Parse(time.RFC3339Nano, c.State.FinishedAt)
	return err == nil && !finished.IsZero()
}

// remove removes a container, if it exists, with its anonymous volumes.
func remove(ctx context.Context, docker *client.Client, name string) error {
	_, err := docker.ContainerRemove(ctx, name, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	return ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
