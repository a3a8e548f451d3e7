package hostsettingsnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/taskfiles"
	"skep/internal/state"
	"skep/model"
)

// Node serves the requests for one engine.
type Node struct {
	docker func(context.Context) *client.Client
	files  taskfiles.Dir
	// changingNetworks keeps two steps from creating a network each. Docker 20.10 would accept the same name twice.
	changingNetworks sync.Mutex
	turns            turns
	// filesMu keeps a clean-up from removing the empty directory while a recreation begins to write there.
	filesMu sync.Mutex
}

// New returns a Node. docker returns a client for one operation.
func New(docker func(context.Context) *client.Client, files taskfiles.Dir) *Node {
	return &Node{docker: docker, files: files}
}

// Serve takes one step. After an error, a repeat may succeed.
func (n *Node) Serve(ctx context.Context, r *skep.NodeHostRequest) (*skep.NodeHostReply, error) {
	docker := n.docker(ctx)
	if survey := r.GetSurvey(); survey != nil {
		return answerSurvey(ctx, docker, survey)
	}
	if removal := r.GetRemoveNetworks(); removal != nil {
		return n.removeNetworks(ctx, docker, removal)
	}
	turn, err := n.turns.take(ctx, r)
	if err != nil {
		return nil, err
	}
	defer n.turns.end(turn)
	reply := &skep.NodeHostReply{}
	switch step := r.GetStep().(type) {
	case *skep.NodeHostRequest_Exchange:
		if reply.Networks, err = takenAddresses(ctx, docker, step.Exchange); err != nil || len(reply.Networks) > 0 {
			return reply, err
		}
		if err = n.recreate(ctx, docker, step.Exchange); err == nil {
			err = checkDrivers(ctx, docker, step.Exchange)
		}
	case *skep.NodeHostRequest_Limit:
		err = applyLimits(ctx, docker, step.Limit)
	case *skep.NodeHostRequest_Start:
		reply, err = startClient(ctx, docker, step.Start)
	case *skep.NodeHostRequest_Cleanup:
		err = n.cleanUp(ctx, docker, step.Cleanup, turn.busy)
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
// removes the files of the tasks that have ended. It spares the busy tasks, and then fails so that the leader repeats it.
func (n *Node) cleanUp(ctx context.Context, docker *client.Client, r *skep.HostCleanup, busy []string) error {
	spared := slices.Concat(r.GetLive(), busy)
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", state.HostAppliedLabel)})
	errs := []error{err}
	if len(busy) > 0 {
		errs = append(errs, fmt.Errorf("a step of task %s is still in progress", busy[0]))
	}
	for _, c := range found.Items {
		id := c.Labels[state.HostAppliedLabel]
		named := func(suffix string) bool {
			return slices.ContainsFunc(c.Names, func(name string) bool { return strings.HasSuffix(name, suffix) })
		}
		unfinished := named("." + id + newSuffix)
		fromImage := !unfinished && !named("."+id)
		if fromImage || slices.Contains(spared, id) {
			continue
		}
		runs := c.State == container.StateRunning || c.State == container.StatePaused
		if runs && !container.NetworkMode(c.HostConfig.NetworkMode).IsContainer() {
			continue // the agent has started it, and stops it with its grace period
		}
		if runs && slices.Contains(r.GetEnded(), id) && ranBefore(ctx, docker, c.ID) {
			continue // a client of the engine has started it again, and package fencing decides what becomes of it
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
		if !slices.Contains(spared, id) {
			errs = append(errs, n.files.Remove(id))
		}
	}
	n.filesMu.Lock()
	_ = os.Remove(string(n.files)) // fails while tasks have files there
	n.filesMu.Unlock()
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
