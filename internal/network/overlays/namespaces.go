package overlays

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/network"

	"skep/internal/engine/engineclient"
	"skep/internal/sys/mounttable"
	"skep/rpc/unixsocket"
)

// An engine mounts the network namespace of each load balancer on a file, whose directory its API does not name.

const (
	ingressBalancer = "ingress_sbox"
	// balancerPrefix is followed by the short ID of an overlay network other than ingress.
	balancerPrefix = "lb_"
)

func isBalancer(namespace string) bool {
	return namespace == ingressBalancer || strings.HasPrefix(namespace, balancerPrefix)
}

// shortID is the part of a network's ID that fits into the names of all its namespaces.
func shortID(n network.Summary) string { return fmt.Sprintf("%.9s", n.ID) }

// mountedNamespaces returns the paths of the namespaces that the engine at socket sees. It reads them through the process
// that listens there, because an engine can have mounts of its own, as in a snap.
func mountedNamespaces(ctx context.Context, socket string) ([]string, error) {
	conn, err := engineclient.Dial(ctx, socket)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	process := "/proc/self"
	if pid := unixsocket.PeerOf(conn).PID; pid != 0 {
		process = "/proc/" + strconv.Itoa(pid)
	}
	mounts, err := mounttable.ReadOf(process)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, mount := range mounts {
		if mount.Kind == "nsfs" {
			paths = append(paths, filepath.Join(process, "root", mount.Point))
		}
	}
	return paths, nil
}

// balancersOf returns those of the namespaces that belong to the load balancer of a network.
func balancersOf(n network.Summary, namespaces []string) (paths []string) {
	for _, path := range namespaces {
		dir, name := filepath.Split(path)
		isOwn := name == balancerPrefix+shortID(n)
		if n.Ingress {
			isOwn = name == ingressBalancer && hasNamespaceOf(n, dir, namespaces)
		}
		if isOwn {
			paths = append(paths, path)
		}
	}
	return paths
}

// hasNamespaceOf tells the directory of an engine from that of another engine on the machine, by the namespace that is
// named after one of its networks. Since Docker 29.10, that namespace is in a subdirectory.
func hasNamespaceOf(n network.Summary, dir string, namespaces []string) bool {
	return slices.ContainsFunc(namespaces, func(path string) bool {
		return strings.HasPrefix(path, dir) && strings.Contains(filepath.Base(path), shortID(n))
	})
}
