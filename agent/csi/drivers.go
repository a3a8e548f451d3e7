package csi

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/plugin"
)

// firstProbeWait is how long describe waits for drivers that have never responded. A later
// response triggers a description update.
const firstProbeWait = 500 * time.Millisecond

const (
	// scanInterval is how often the list of plugins is checked for changes.
	scanInterval = 5 * time.Second
	// reprobeInterval is how often drivers that have never responded are retried. A socket may
	// exist before its driver is ready, or be left over from a crash.
	reprobeInterval = 10 * time.Second
)

// drivers caches each CSI driver's NodeGetInfo response and refreshes it in the background, so
// that a hung or restarting driver does not change the node description.
type drivers struct {
	dir     plugin.Dir
	spawn   func(func(context.Context))
	changed func()

	once   sync.Once // starts watch
	mu     sync.Mutex
	known  map[string]*driver
	listed []string // the last result of list
}

type driver struct {
	info   *api.NodeCSIInfo // nil until the first response
	probed chan struct{}    // closed when the probe in flight finishes; nil if there is none
}

// list returns the sorted driver names. After an error, it also includes the names that it
// returned last time.
func (d *drivers) list() ([]string, error) {
	names, err := d.dir.Names()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		names = append(names, d.listed...)
		slices.Sort(names)
	}
	d.listed = slices.Compact(names)
	return d.listed, err
}

// describe returns the drivers that have responded. The result is usable even with an error.
func (d *drivers) describe(ctx context.Context) ([]*api.NodeCSIInfo, error) {
	if d.dir == "" {
		return nil, nil
	}
	names, err := d.list()
	d.once.Do(func() { d.spawn(func(ctx context.Context) { d.watch(ctx, names) }) })
	ctx, cancel := context.WithTimeout(ctx, firstProbeWait)
	defer cancel()
	var pending []<-chan struct{}
	for _, name := range names {
		if probed := d.probe(name); probed != nil {
			pending = append(pending, probed)
		}
	}
	for _, probed := range pending {
		select {
		case <-probed:
		case <-ctx.Done():
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var infos []*api.NodeCSIInfo
	for _, name := range names {
		if info := d.known[name].info; info != nil {
			infos = append(infos, info)
		}
	}
	return infos, err
}

// watch calls d.changed when drivers are added or removed.
func (d *drivers) watch(ctx context.Context, before []string) {
	scan, probe := time.NewTicker(scanInterval), time.NewTicker(reprobeInterval)
	defer scan.Stop()
	defer probe.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-probe.C:
			d.probeUnknown(before)
			continue
		case <-scan.C:
		}
		if now, _ := d.list(); !slices.Equal(now, before) {
			before = now
			d.changed()
		}
	}
}

// probeUnknown probes the drivers that have never responded.
func (d *drivers) probeUnknown(names []string) {
	for _, name := range names {
		if !d.hasInfo(name) {
			d.probe(name)
		}
	}
}

func (d *drivers) hasInfo(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	known := d.known[name]
	return known != nil && known.info != nil
}

// probe starts a NodeGetInfo call unless one is in flight. If nothing is cached for the driver, it
// returns a channel that is closed when the call finishes.
func (d *drivers) probe(name string) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	known := d.known[name]
	if known == nil {
		known = &driver{}
		d.known[name] = known
	}
	if known.probed == nil {
		probed := make(chan struct{})
		known.probed = probed
		d.spawn(func(ctx context.Context) {
			defer close(probed)
			d.finishProbe(known, d.fetchInfo(ctx, name))
		})
	}
	if known.info != nil {
		return nil
	}
	return known.probed
}

// fetchInfo returns nil on any error, because the plugin may not be a CSI driver at all.
func (d *drivers) fetchInfo(ctx context.Context, name string) *api.NodeCSIInfo {
	driver, err := d.dir.Driver(name)
	if err != nil {
		return nil
	}
	defer driver.Close()
	info, err := driver.Describe(ctx)
	if err != nil {
		return nil
	}
	return info
}

func (d *drivers) finishProbe(entry *driver, info *api.NodeCSIInfo) {
	d.mu.Lock()
	changed := info != nil && !proto.Equal(info, entry.info)
	if changed {
		entry.info = info
	}
	entry.probed = nil
	d.mu.Unlock()
	if changed {
		d.changed()
	}
}
