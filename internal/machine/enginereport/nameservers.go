package enginereport

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/internal/machine/localengine"
)

// An engine reads the machine's name servers when a container starts, and never again.

const (
	resolvConf = "/etc/resolv.conf"
	// If resolvConf names only the stub of systemd-resolved, an engine takes the servers behind it from systemdResolvConf.
	systemdStub       = "127.0.0.53"
	systemdResolvConf = "/run/systemd/resolve/resolv.conf"
	// noUpstreamComment is in a container's file if the engine's own resolver has no server to ask. Engines that do not
	// write it ask public servers instead.
	noUpstreamComment = "# NO EXTERNAL NAMESERVERS DEFINED"
)

// machineHasNameServer reports whether a container that starts now gets one. read returns "" for a missing file.
func machineHasNameServer(read func(path string) string) bool {
	servers := nameServers(read(resolvConf))
	if slices.Equal(servers, []string{systemdStub}) {
		servers = nameServers(read(systemdResolvConf))
	}
	return len(servers) > 0
}

func nameServers(conf string) (servers []string) {
	for line := range strings.Lines(conf) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" {
			servers = append(servers, words[1])
		}
	}
	return servers
}

func readMachineFile(path string) string {
	content, _ := os.ReadFile(path) // an engine also treats a missing file as an empty one
	return string(content)
}

// tasksWithoutNameServer returns the IDs of the running tasks that got no name server, and could reach one.
func tasksWithoutNameServer(ctx context.Context, e *localengine.Engine, dataDir string, running []container.Summary) (ids []string) {
	var found []container.Summary
	for _, c := range running {
		mountsOwnFile := slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Destination == resolvConf })
		if localengine.IsTask(c.Labels, c.Names...) && !mountsOwnFile && lacksNameServer(filepath.Join(dataDir, "containers", c.ID, "resolv.conf")) {
			found = append(found, c)
		}
	}
	if len(found) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	listed, _ := e.Docker(ctx).NetworkList(ctx, client.NetworkListOptions{}) // a failure must not fail the report of the volumes
	leadOutside := slices.DeleteFunc(listed.Items, func(n network.Summary) bool { return n.Internal || n.Name == network.NetworkNone })
	for _, c := range found {
		if localengine.IsOnAny(c, leadOutside) {
			ids = append(ids, c.Labels[localengine.TaskIDLabel])
		}
	}
	return ids
}

// lacksNameServer examines the resolv.conf of a container. One that uses the network of another has no such file.
func lacksNameServer(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	const maxSize = 64 << 10 // the container can write to it
	content, err := io.ReadAll(io.LimitReader(file, maxSize))
	if err != nil {
		return false
	}
	return strings.Contains(string(content), noUpstreamComment) || len(nameServers(string(content))) == 0
}
