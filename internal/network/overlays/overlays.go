package overlays

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/sys/backoff"
	"skep/model"
)

var errNotPaired = errors.New("the Docker Engine is not paired")

// Maintainer makes the overlay networks of a paired engine behave like the bridges of Compose: idle connections last,
// and a standalone container returns after a reboot.
type Maintainer struct {
	engine   *localengine.Engine
	pairedID func() string
	log      *slog.Logger
	// assumeIPVS skips the check for IPVS.
	assumeIPVS bool

	loadIPVS sync.Once
	// healthy signals that the engine is paired and the swarm has a leader.
	healthy chan struct{}
	// startsLeft is how many more of those signals lead to a search for stranded containers.
	startsLeft atomic.Int32
}

// NewMaintainer returns the Maintainer of an engine. pairedID returns the node ID of the paired engine, or "".
func NewMaintainer(engine *localengine.Engine, pairedID func() string, assumeIPVS bool, log *slog.Logger) *Maintainer {
	return &Maintainer{engine: engine, pairedID: pairedID, assumeIPVS: assumeIPVS, log: log, healthy: make(chan struct{}, 1)}
}

// Run follows the engine until ctx is done.
func (m *Maintainer) Run(ctx context.Context) {
	var starting sync.WaitGroup
	defer starting.Wait()
	starting.Go(func() { m.startStrandedWhenHealthy(ctx) })
	canConfigureIPVS := os.Geteuid() == 0 && (m.assumeIPVS || !LacksIPVS(ctx))
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: time.Second}
	for {
		err := m.follow(ctx, canConfigureIPVS)
		m.log.DebugContext(ctx, "stopped following the engine's networks", slog.Any("error", err))
		if errors.Is(err, localengine.ErrHangs) { // it may be starting
			retry.Reset()
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// follow configures the existing load balancers and each new one, until the engine stops. That is urgent, because
// a connection keeps the timeout that held at its last packet, and a pool opens its connections as its task starts.
func (m *Maintainer) follow(ctx context.Context, canConfigureIPVS bool) error {
	if err := m.awaitPaired(ctx); err != nil {
		return err
	}
	m.startsLeft.Store(startAttempts) // the engine may have restarted
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// An engine answers before it subscribes, so it is asked for the events since now.
	stream := m.engine.Docker(ctx).Events(ctx, client.EventsListOptions{
		Since:   strconv.FormatInt(time.Now().Unix(), 10),
		Filters: client.Filters{}.Add("type", "network").Add("event", "create"),
	})
	// The balancers of the nftables backend rely on the kernel's connection tracking, which has the long timeout.
	needsTimeouts := canConfigureIPVS && m.engine.Backend() != skep.HostNetwork_NFTABLES
	var previous balancerTrouble
	for {
		var latest balancerTrouble
		if needsTimeouts {
			overlays, err := overlayNetworks(ctx, m.engine)
			if err != nil {
				return err
			}
			latest = m.keepIdleConnections(ctx, overlays)
		}
		m.recordTrouble(ctx, previous, latest)
		previous = latest
		var retry <-chan time.Time
		if latest.exists() {
			retry = time.After(retryInterval)
		}
		select {
		case err := <-stream.Err:
			return err
		case <-stream.Messages:
		case <-retry:
		}
	}
}

// awaitPaired waits for the engine to answer, and fails unless it is the paired one.
func (m *Maintainer) awaitPaired(ctx context.Context) error {
	id := m.pairedID()
	if id == "" {
		return errNotPaired
	}
	var early sync.WaitGroup
	defer early.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	early.Go(func() { m.configureWhileStarting(ctx) })
	info, err := m.engine.Info(ctx)
	if err == nil && info.Swarm.NodeID != id {
		return errNotPaired
	}
	return err
}

func overlayNetworks(ctx context.Context, e *localengine.Engine) ([]network.Summary, error) {
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	list, err := e.Docker(ctx).NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("driver", model.OverlayDriver)})
	return list.Items, err
}

// AttachedContainers describes the running containers on overlay networks that are not tasks. An engine that does not
// answer has none, so that its node can still leave the swarm.
func AttachedContainers(ctx context.Context, e *localengine.Engine) (attached []string) {
	overlays, _ := overlayNetworks(ctx, e)
	running, _ := e.Containers(ctx)
	for _, c := range running {
		if localengine.IsTask(c.Labels, c.Names...) || c.NetworkSettings == nil {
			continue
		}
		for _, n := range overlays {
			if c.NetworkSettings.Networks[n.Name] != nil {
				attached = append(attached, localengine.NameOf(c)+" ("+n.Name+")")
			}
		}
	}
	slices.Sort(attached)
	return attached
}
