package composehistory

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/data/hostname"
	"skep/internal/engine/localengine"
	"skep/model/swarmname"
)

const maxComposeNames = 200

// Name is the host name of the latest container of a Compose service with data. The node remembers it, because
// "docker compose down" removes that container before its project is deployed.
type Name struct {
	HostName string `json:"host_name"`
	Created  int64  `json:"created"`
	// Succeeded is set once a task has run in its place.
	Succeeded bool `json:"succeeded,omitempty"`
}

// Names holds them by the replica that would succeed the container, such as "shop_db.1".
type Names map[string]Name

// Names returns the host names that the first tasks of a project adopt.
func (r *Recorder) Names(ctx context.Context, l *localengine.Listing) (reported []*skep.ReplicaName) {
	err := r.EditNames(func(names Names) bool {
		before := maps.Clone(names)
		names.update(l)
		for _, replica := range slices.Sorted(maps.Keys(names)) {
			if n := names[replica]; !n.Succeeded {
				reported = append(reported, &skep.ReplicaName{Replica: replica, HostName: n.HostName})
			}
		}
		return !maps.Equal(before, names)
	})
	if err != nil {
		r.Log.DebugContext(ctx, "failed to remember the host names of Compose projects", slog.Any("error", err))
	}
	return reported
}

// hasHadData reports whether c belongs to a Compose service, and has run with a writable mount.
func hasHadData(c container.Summary) bool {
	return localengine.IsComposeService(c) && c.State != container.StateCreated && len(hostfolders.WritableMounts(c.Mounts)) > 0
}

// ReadHostNames returns the host names of the containers with data, by ID. The ID does not tell the name: a tool such as
// Watchtower gives a new container the name of the old one. Each container is inspected once. Those that a busy engine
// leaves out are tried again for the next listing.
func (r *Recorder) ReadHostNames(ctx context.Context, containers []container.Summary) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	known := *cmp.Or(r.hostNames.Load(), new(map[string]string))
	names := map[string]string{}
	for _, c := range containers {
		if name, read := known[c.ID]; read {
			names[c.ID] = name
			continue
		}
		if !hasHadData(c) {
			continue
		}
		inspected, err := r.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err == nil && inspected.Container.Config != nil {
			names[c.ID] = inspected.Container.Config.Hostname
		}
	}
	r.hostNames.Store(&names)
	return names
}

func (names Names) update(l *localengine.Listing) {
	for _, c := range l.OfCompose {
		service := swarmname.OfService(c.Labels[localengine.ComposeProjectLabel], c.Labels[localengine.ComposeServiceLabel])
		replica := service + "." + c.Labels[localengine.ComposeNumberLabel]
		n := names[replica]
		if !hasHadData(c) || c.Created < n.Created {
			continue
		}
		if c.Created > n.Created {
			n = Name{HostName: hostname.OfContainer(c.ID), Created: c.Created} // until the engine tells the name
		}
		n.HostName = cmp.Or(l.HostNames[c.ID], n.HostName)
		names[replica] = n
	}
	for _, c := range l.Running {
		replica := strings.TrimSuffix(localengine.NameOf(c), "."+c.Labels[localengine.TaskIDLabel])
		if n, known := names[replica]; known && localengine.IsTask(c.Labels, c.Names...) {
			n.Succeeded = true
			names[replica] = n
		}
	}
	newestFirst := slices.SortedFunc(maps.Keys(names), func(a, b string) int {
		return cmp.Or(cmp.Compare(names[b].Created, names[a].Created), strings.Compare(a, b))
	})
	for _, replica := range newestFirst[min(len(names), maxComposeNames):] {
		delete(names, replica)
	}
}
