package overlays

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skep/internal/machine/taskcontainer"
	"skep/internal/sys/mounttable"
)

const (
	// idleSeconds replaces the 15 minutes after which IPVS forgets a TCP connection. It is the time for which the kernel
	// keeps any address translation, both that of a load balancer and that of a port which Compose publishes.
	idleSeconds = 5 * 24 * 60 * 60
	// ipvsSetTimeout is IP_VS_SO_SET_TIMEOUT of linux/ip_vs.h.
	ipvsSetTimeout = 1162
	// startingInterval is less than an engine takes to start a task on a new network.
	startingInterval = 200 * time.Millisecond
)

// keepIdleConnections configures the load balancers of an engine's overlay networks.
func (o *Keeper) keepIdleConnections(overlays []network.Summary) error {
	mounts, err := mounttable.Read()
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range balancerNamespaces(mounts, overlays) {
		// A file is missing if the network is gone, or if the kernel has no IPVS.
		if err := o.configureBalancer(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("configure IPVS in %s: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

// configureWhileStarting configures the load balancers in the engine's default directory until ctx is done. An engine
// that is starting runs tasks before it answers requests.
func (o *Keeper) configureWhileStarting(ctx context.Context) {
	dir := filepath.Join(filepath.Dir(o.engine.Socket()), "docker", "netns")
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(startingInterval):
		}
		namespaces, _ := os.ReadDir(dir) // it may not exist yet
		for _, namespace := range namespaces {
			if isBalancer(namespace.Name()) {
				_ = o.configureBalancer(filepath.Join(dir, namespace.Name())) // keepIdleConnections reports a lasting failure
			}
		}
	}
}

// balancerNamespaces returns the paths of an engine's load balancers. Its API does not name their directory, which is
// recognized by the namespaces that are named after its networks. Another engine on the machine has another directory.
func balancerNamespaces(mounts mounttable.Table, overlays []network.Summary) []string {
	var engineDir string
	balancers := map[string][]string{}
	for _, mount := range mounts {
		if mount.Kind != "nsfs" {
			continue
		}
		dir, name := filepath.Split(mount.Point)
		if isBalancer(name) {
			balancers[dir] = append(balancers[dir], mount.Point)
		}
		namedAfter := func(n network.Summary) bool { return strings.Contains(name, fmt.Sprintf("%.9s", n.ID)) }
		if slices.ContainsFunc(overlays, namedAfter) {
			engineDir = dir
		}
	}
	return balancers[engineDir]
}

func isBalancer(namespace string) bool {
	return namespace == "ingress_sbox" || strings.HasPrefix(namespace, "lb_")
}

func (o *Keeper) configureBalancer(path string) error {
	o.loadIPVS.Do(func() { loadIPVS(context.Background()) }) // the engine loads the module only for the first service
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
