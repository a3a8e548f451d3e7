package overlays

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

const (
	// startAttempts limits the attempts after one outage, because a container's network may be gone for good.
	startAttempts = 5
	// attemptTimeout bounds one attempt to start all stranded containers.
	attemptTimeout = 5 * time.Minute
)

// attachFailure matches how an engine says that it could not attach a container, or has no copy of its overlay network.
var attachFailure = regexp.MustCompile(`attach(ing)? to network|network \S+ not found`)

// Checked implements pairingnode.Link.Checked.
func (m *Maintainer) Checked(healthy bool) {
	if !healthy {
		m.startsLeft.Store(startAttempts)
		return
	}
	select {
	case m.healthy <- struct{}{}:
	default:
	}
}

// startStrandedWhenHealthy completes the restarts that the engine has given up. It tries only once to attach a
// container, which fails if the managers are locked, or boot more slowly than this machine.
func (m *Maintainer) startStrandedWhenHealthy(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.healthy:
		}
		left := m.startsLeft.Swap(0)
		if left == 0 {
			continue
		}
		if err := m.startStranded(ctx); err != nil && ctx.Err() == nil {
			m.startsLeft.CompareAndSwap(0, left-1) // unless another outage has begun
			m.log.WarnContext(ctx, "failed to restart the standalone containers on overlay networks", slog.Any("error", err))
		}
	}
}

func (m *Maintainer) startStranded(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	docker := m.engine.Docker(ctx)
	exited, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("status", "exited")})
	if err != nil {
		return err
	}
	// A container that shares the network of another one must start after it.
	var owners, sharers []container.Summary
	for _, c := range exited.Items {
		switch {
		case localengine.IsTask(c.Labels, c.Names...):
		case container.NetworkMode(c.HostConfig.NetworkMode).IsContainer():
			sharers = append(sharers, c)
		default:
			owners = append(owners, c)
		}
	}
	var errs []error
	for _, c := range slices.Concat(owners, sharers) {
		stranded, err := isStranded(ctx, m.engine, c.ID)
		if errdefs.IsNotFound(err) { // it was removed meanwhile
			continue
		}
		if stranded {
			m.log.InfoContext(ctx, "starting a container that the engine could not attach to its network", slog.String("container", localengine.NameOf(c)))
			_, err = docker.ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("container %s: %w", localengine.NameOf(c), err))
		}
	}
	return errors.Join(errs...)
}

// isStranded reports whether a container with a restart policy has failed to start for lack of an overlay network.
// A start clears the error, so a container that its user has stopped has none.
func isStranded(ctx context.Context, e *localengine.Engine, id string) (bool, error) {
	r, err := e.Docker(ctx).ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return false, err
	}
	config, state := r.Container.HostConfig, r.Container.State
	if config == nil || state == nil || config.RestartPolicy.IsNone() {
		return false, nil
	}
	// The engine starts the containers on overlay networks last, after those that share their network.
	if config.NetworkMode.IsContainer() && strings.Contains(state.Error, "non running container") {
		return isOnOverlay(ctx, e, config.NetworkMode.ConnectedContainer())
	}
	return attachFailure.MatchString(state.Error), nil
}

func isOnOverlay(ctx context.Context, e *localengine.Engine, id string) (bool, error) {
	r, err := e.Docker(ctx).ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil || r.Container.NetworkSettings == nil {
		return false, err
	}
	overlays, err := overlayNetworks(ctx, e)
	return slices.ContainsFunc(overlays, func(n network.Summary) bool { return r.Container.NetworkSettings.Networks[n.Name] != nil }), err
}
