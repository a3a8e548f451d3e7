package takeover

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/engine/localengine"
	"skep/internal/state/pair"
)

// skepSocket is where the package and the manual put Skep's Docker API.
const skepSocket = "/run/skep/docker.sock"

// socketPaths returns a redirect that covers the engine's socket, at a default path or at socket.
func socketPaths(socket string) pair.Redirect {
	return pair.Redirect{To: cmp.Or(socket, "/run/docker.sock")}
}

// checkContainers warns of containers that mount the engine's socket and are not tasks. Skep
// redirects only the mounts of tasks.
func (r *Report) checkContainers(containers []container.Summary, socket string) {
	for _, c := range containers {
		if localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		name := c.ID
		if len(c.Names) > 0 {
			name = strings.TrimPrefix(c.Names[0], "/")
		}
		for _, m := range c.Mounts {
			if m.Type == mount.TypeBind && socketPaths(socket).Covers(m.Source) {
				r.warn("container %s mounts the Docker socket, which answers no swarm requests after the takeover: "+
					"if it makes any, recreate it during the trial with -v %s:%s", name, skepSocket, m.Destination)
			}
		}
	}
}

// checkAuthorization reports a manager whose engine has authorization plugins.
func (r *Report) checkAuthorization(manager string, plugins []string, ignore bool) {
	if len(plugins) == 0 {
		return
	}
	finding := fmt.Sprintf("Skep's sockets bypass the authorization plugins of manager %s (%s)",
		manager, strings.Join(plugins, ", "))
	if ignore {
		r.warn("%s: any user who can open them is root on every node", finding)
		return
	}
	r.block("%s: if only administrators can open the sockets, add --ignore-authorization-plugins", finding)
}

// clientNotes says how the tools that use a manager's Docker socket reach Skep. No check can find
// them, because they run elsewhere or only at times.
func clientNotes() []string {
	return []string{
		"after the takeover, Docker's socket answers no swarm requests; Skep's is " + skepSocket,
		"for deploys over ssh, run as the ssh user on this host: docker context create skep --docker host=unix://" +
			skepSocket + " && docker context use skep",
		"for Ansible, set DOCKER_HOST=unix://" + skepSocket + " in the play's environment",
		"a control panel that runs as a service on a manager needs no change; in a plain container it must mount " +
			"Skep's socket; the join commands that it prints need Skep's port instead of 2377",
	}
}
