package localengine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/model"
)

// maxListingAge limits the reuse of a listing, because an engine can drop events.
const maxListingAge = 2 * time.Minute

// listing is what an engine had at one time. It is never modified.
type listing struct {
	at      time.Time
	info    system.Info
	volumes []volume.Volume
	// running is sorted by ID.
	running   []container.Summary
	ofCompose []container.Summary
	bridges   []string
	// neighbours are the containers on those bridges that are no tasks.
	neighbours []*skep.NetworkNeighbour
	// hostNames has the host names of the Compose containers with data, by ID, as far as the engine has told them.
	hostNames map[string]string
	// pausedByBackup has the IDs of the containers that a backup may have paused.
	pausedByBackup []string
	// withoutNameServer has the IDs of the tasks that started without one.
	withoutNameServer []string
}

// listings keeps the latest listing while the engine's events show no change, so that an idle engine is asked little.
// The zero value keeps none.
type listings struct {
	mu        sync.Mutex
	following bool
	changes   uint64
	latest    *listing
}

// follow says whether swarmd receives the engine's events from now on.
func (l *listings) follow(following bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.following, l.latest = following, nil
	l.changes++
}

// outdate discards the latest listing, and those that are being made. The result is for keep.
func (l *listings) outdate() (changes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = nil
	l.changes++
	return l.changes
}

// keep stores a listing that was begun when outdate returned changes.
func (l *listings) keep(fresh *listing, changes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.following && l.changes == changes {
		l.latest = fresh
	}
}

// current returns the latest listing, or nil if it may be outdated.
func (l *listings) current() *listing {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest == nil || time.Since(l.latest.at) >= maxListingAge {
		return nil
	}
	return l.latest
}

// listFor returns the listing that answers a request, with the volumes that it asks to create.
func (d *Disk) listFor(ctx context.Context, request *skep.NodeTakeInventory) (*listing, error) {
	if l := d.listings.current(); l != nil && request.GetRoutine() && l.info.Swarm.NodeID == request.GetEngineNodeId() {
		return l, nil
	}
	changes, l := d.listings.outdate(), &listing{at: time.Now()}
	var err error
	if l.info, err = d.Engine.Info(ctx); err != nil {
		return nil, err
	}
	if l.info.Swarm.NodeID != request.GetEngineNodeId() {
		return nil, model.Errorf(model.Precondition, "its engine is starting, or has left the swarm")
	}
	d.createFolderVolumes(ctx, request.GetNewFolders())
	engine := d.Engine.client.Current(ctx)
	volumes, err := engine.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, fmt.Errorf("its engine failed to list the volumes: %w", err)
	}
	pausedBefore := d.PausedByBackup() // a pause can begin or end while the engine answers
	running, errRunning := d.Engine.Containers(ctx)
	l.pausedByBackup = append(pausedBefore, d.PausedByBackup()...)
	ofCompose, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", composePathLabel)})
	if err := cmp.Or(errRunning, err); err != nil {
		return nil, fmt.Errorf("its engine failed to list the containers: %w", err)
	}
	slices.SortFunc(running, func(a, b container.Summary) int { return strings.Compare(a.ID, b.ID) })
	l.volumes, l.running, l.ofCompose = volumes.Items, running, ofCompose.Items
	l.bridges = bridgeNetworks(ctx, engine)
	l.neighbours = d.describeNeighbours(ctx, l.running, l.bridges)
	l.hostNames = d.readHostNames(ctx, l.ofCompose)
	l.withoutNameServer = d.Engine.tasksWithoutNameServer(ctx, l.info.DockerRootDir, running)
	d.listings.keep(l, changes)
	return l, nil
}
