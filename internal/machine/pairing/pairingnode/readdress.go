package pairingnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

// readdressTimeout includes the grace periods of the containers.
const readdressTimeout = 15 * time.Minute

// readdress takes an engine with an outdated address out of the swarm. The next check joins it again as the same node.
// It tries once for each reason, in case joining changes nothing.
//
// It stops containers for that only if the engine has started without its address. Those have never been reachable from
// other nodes, and the engine may get them before swarmd has a leader. It also stops them on the machine of a
// manager that has just been restored, because the operator has asked for that machine to work again.
func (l *Link) readdress(ctx context.Context, mismatch addressMismatchError) error {
	if mismatch.restartFirst || mismatch.reason == l.readdressedFor {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readdressTimeout)
	defer cancel()
	users, err := findSwarmUsers(ctx, l.Engine)
	if err != nil {
		return err
	}
	inUse := users.hasTasks || len(users.standalone) > 0
	mayStop := mismatch.sinceStart || mismatch.afterRestore
	if inUse && !mayStop {
		return nil
	}
	if restartable, err := haveRestartPolicies(ctx, l.Engine, users.standalone); err != nil || !restartable {
		return err
	}
	m, err := QueryMembership(ctx, l.Engine)
	if err != nil {
		return err
	}
	if !mismatch.asNewNode {
		if m.NodeID != l.Node.EngineID() {
			return nil
		}
		if err := m.certificates().save(); err != nil {
			return err
		}
	}
	l.Log.InfoContext(ctx, "the Docker Engine joins again with the current addresses", slog.String("reason", mismatch.reason))
	if mayStop { // also without a task, because one may be about to start
		if err := l.StopTasks(ctx, m.NodeID); err != nil && users.hasTasks {
			return fmt.Errorf("stop its tasks: %w", err)
		}
	}
	l.leavingFor = mismatch.reason
	return l.leaveWithout(ctx, users.standalone)
}

// swarmUsers are the running containers that would be harmed if the engine left its swarm. That stops a task, and takes
// the swarm's networks from any other container for good.
type swarmUsers struct {
	hasTasks bool
	// standalone lists the other containers on the swarm's networks, and then those that share their network.
	standalone []container.Summary
}

func findSwarmUsers(ctx context.Context, e *localengine.Engine) (swarmUsers, error) {
	containers, err := e.Containers(ctx)
	if err != nil {
		return swarmUsers{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	networks, err := e.Docker(ctx).NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("scope", "swarm")})
	if err != nil {
		return swarmUsers{}, err
	}
	var users swarmUsers
	var attached, sharers []container.Summary
	for _, c := range containers {
		if localengine.IsTask(c.Labels, c.Names...) {
			users.hasTasks = true
		} else if localengine.IsOnAny(c, networks.Items) {
			attached = append(attached, c)
		}
	}
	for _, c := range containers {
		if slices.ContainsFunc(attached, func(owner container.Summary) bool { return sharesNetwork(c, owner) }) {
			sharers = append(sharers, c)
		}
	}
	users.standalone = slices.Concat(attached, sharers)
	return users, nil
}

func sharesNetwork(c, owner container.Summary) bool {
	shared := container.NetworkMode(c.HostConfig.NetworkMode).ConnectedContainer()
	return shared == owner.ID || shared == localengine.NameOf(owner)
}

// haveRestartPolicies reports whether each container is meant to outlast a restart of the engine.
func haveRestartPolicies(ctx context.Context, e *localengine.Engine, containers []container.Summary) (bool, error) {
	for _, c := range containers {
		r, err := e.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return false, err
		}
		if config := r.Container.HostConfig; config == nil || config.RestartPolicy.IsNone() {
			return false, nil
		}
	}
	return true, nil
}

// leaveWithout stops some containers, so that they keep their networks, and takes the engine out of its swarm. It then
// starts them, which fails if the engine has left. They are stranded as after a boot without a leader, and
// package overlays starts them once the engine has joined again.
func (l *Link) leaveWithout(ctx context.Context, containers []container.Summary) error {
	docker := l.Engine.Docker(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout) // an interruption would leave them stopped
	defer cancel()
	var err error
	for _, c := range slices.Backward(containers) {
		_, stopErr := docker.ContainerStop(ctx, c.ID, client.ContainerStopOptions{})
		err = errors.Join(err, stopErr)
	}
	if err == nil {
		err = l.Repair.recordAndLeave(ctx)
	}
	for _, c := range containers {
		_, _ = docker.ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
	}
	if err != nil {
		return err
	}
	l.readdressedFor = l.leavingFor
	l.Repair.attempt(ctx)
	return nil
}
