package overlays

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
)

const (
	// idleSeconds replaces the 15 minutes after which IPVS forgets a TCP connection. It is the time for which the kernel
	// keeps any address translation, both that of a load balancer and that of a port which Compose publishes.
	idleSeconds = 5 * 24 * 60 * 60
	// ipvsSetTimeout is IP_VS_SO_SET_TIMEOUT of linux/ip_vs.h.
	ipvsSetTimeout = 1162
	// startingInterval is less than an engine takes to start a task on a new network.
	startingInterval = 200 * time.Millisecond
	// retryInterval is the pause after an attempt that has left a load balancer unconfigured.
	retryInterval = 10 * time.Second
)

const (
	balancersAreFound localengine.Assumption = "swarmd finds no load balancer for an overlay network, " +
		"so connections through virtual IPs and ingress ports end after 15 idle minutes"
	balancersTakeTimeouts localengine.Assumption = "swarmd cannot set the timeout of a load balancer, as its log explains, " +
		"so connections through virtual IPs and ingress ports end after 15 idle minutes"
)

// balancerTrouble is what one attempt to configure the load balancers has left undone.
type balancerTrouble struct {
	// missing has the networks for which no load balancer was found.
	missing []network.Summary
	err     error
}

func (t balancerTrouble) exists() bool { return len(t.missing) > 0 || t.err != nil }

// keepIdleConnections configures the load balancers of an engine's overlay networks.
func (m *Maintainer) keepIdleConnections(ctx context.Context, overlays []network.Summary) (trouble balancerTrouble) {
	namespaces, err := mountedNamespaces(ctx, m.engine.Socket())
	if err != nil {
		return balancerTrouble{err: err}
	}
	for _, n := range overlays {
		paths := balancersOf(n, namespaces)
		if len(paths) == 0 {
			trouble.missing = append(trouble.missing, n)
		}
		for _, path := range paths {
			// A file is missing if the network is gone, or if the kernel has no IPVS.
			if err := m.configureBalancer(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				trouble.err = errors.Join(trouble.err, fmt.Errorf("configure IPVS in %s: %w", path, err))
			}
		}
	}
	return trouble
}

// recordTrouble reports what two attempts in a row have left undone. One attempt can meet a network that is coming or going.
func (m *Maintainer) recordTrouble(ctx context.Context, previous, latest balancerTrouble) {
	if latest.err != nil && previous.err == nil {
		m.log.WarnContext(ctx, "failed to raise the idle timeout of a load balancer; retrying", slog.Any("error", latest.err))
	}
	m.engine.Assumptions.Record(balancersTakeTimeouts, latest.err == nil || previous.err == nil)

	var stillMissing []network.Summary
	for _, n := range latest.missing {
		if slices.ContainsFunc(previous.missing, func(earlier network.Summary) bool { return earlier.ID == n.ID }) {
			stillMissing = append(stillMissing, n)
		}
	}
	if len(stillMissing) == 0 {
		m.engine.Assumptions.Record(balancersAreFound, true)
		return
	}
	// An engine can list a network that it has not set up, as Docker's managers do during a takeover.
	if running, err := m.engine.Containers(ctx); err == nil {
		isAffected := func(c container.Summary) bool { return localengine.IsOnAny(c, stillMissing) }
		m.engine.Assumptions.Record(balancersAreFound, !slices.ContainsFunc(running, isAffected))
	}
}

// configureWhileStarting configures the load balancers in the engine's default directory until ctx is done. An engine
// that is starting runs tasks before it answers requests.
func (m *Maintainer) configureWhileStarting(ctx context.Context) {
	dir := filepath.Join(filepath.Dir(m.engine.Socket()), "docker", "netns")
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(startingInterval):
		}
		namespaces, _ := os.ReadDir(dir) // it may not exist yet
		for _, namespace := range namespaces {
			if isBalancer(namespace.Name()) {
				_ = m.configureBalancer(filepath.Join(dir, namespace.Name())) // keepIdleConnections reports a lasting failure
			}
		}
	}
}

func (m *Maintainer) configureBalancer(path string) error {
	m.loadIPVS.Do(func() { loadIPVS(context.Background()) }) // the engine loads the module only for the first service
	namespace, err := netns.GetFromPath(path)
	if err != nil {
		return err
	}
	defer func() { _ = namespace.Close() }()
	return taskcontainer.InNetwork(namespace, func() error {
		// Without this, IPVS drops the packets for a task that is gone until the timeout, and its clients hang.
		// The engine sets it too, but misses the namespaces that it creates before the module is loaded.
		if err := os.WriteFile("/proc/sys/net/ipv4/vs/expire_nodest_conn", []byte("1"), 0o644); err != nil {
			return err
		}
		return setIdleTimeout()
	})
}

func setIdleTimeout() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	// The timeouts are those of established TCP, closing TCP and UDP. Zero leaves one as it is.
	var timeouts [3 * 4]byte
	binary.NativeEndian.PutUint32(timeouts[:], idleSeconds)
	return unix.SetsockoptString(socket, unix.IPPROTO_IP, ipvsSetTimeout, string(timeouts[:]))
}
