package localengine

import (
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"skep/api/skep"
)

// maxListingAge limits the reuse of a listing, because an engine can drop events.
const maxListingAge = 2 * time.Minute

// Listing is what an engine had at one time. It is never modified.
type Listing struct {
	At      time.Time
	Info    system.Info
	Volumes []volume.Volume
	// Running is sorted by ID.
	Running   []container.Summary
	OfCompose []container.Summary
	Bridges   []string
	// Neighbours are the containers on those bridges that are no tasks.
	Neighbours []*skep.NetworkNeighbour
	// HostNames has the host names of the Compose containers with data, by ID, as far as the engine has told them.
	HostNames map[string]string
	// PausedByBackup has the IDs of the containers that a backup may have paused.
	PausedByBackup []string
	Early          EarlyTasks
}

// EarlyTasks has the IDs of the tasks that started while the machine had no name server.
type EarlyTasks struct {
	WithoutServer []string
	// AskingMachine has those that ask the machine's own loopback address instead.
	AskingMachine []string
}

// ListingCache keeps the latest listing while the engine's events show no change, so that an idle engine is asked little.
// The zero value keeps none.
type ListingCache struct {
	mu        sync.Mutex
	following bool
	changes   uint64
	latest    *Listing
}

// Follow says whether swarmd receives the engine's events from now on.
func (c *ListingCache) Follow(following bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.following, c.latest = following, nil
	c.changes++
}

// Outdate discards the latest listing, and those that are being made. The result is for Keep.
func (c *ListingCache) Outdate() (changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = nil
	c.changes++
	return c.changes
}

// Keep stores a listing that was begun when Outdate returned changes.
func (c *ListingCache) Keep(fresh *Listing, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.following && c.changes == changes {
		c.latest = fresh
	}
}

// Current returns the latest listing, or nil if it may be outdated.
func (c *ListingCache) Current() *Listing {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil || time.Since(c.latest.At) >= maxListingAge {
		return nil
	}
	return c.latest
}
