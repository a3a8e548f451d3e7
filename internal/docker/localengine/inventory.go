package localengine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/access/volumes"
	"skep/internal/volumes/inventory"
	"skep/internal/volumes/unnamed"
	"skep/model"
	"skep/vfs"
)

const composeProjectLabel = "com.docker.compose.project"

// TakeInventory writes the requested stamps, and reports the engine's named volumes and their users, the
// containers of its tasks, and the folders of its Compose projects.
func (d *Disk) TakeInventory(ctx context.Context, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
	info, err := d.Engine.Info(ctx)
	if err != nil {
		return nil, err
	}
	if info.Swarm.NodeID != request.GetEngineNodeId() {
		return nil, model.Errorf(model.Precondition, "its engine is starting, or has left the swarm")
	}
	d.createFolderVolumes(ctx, request.GetNewFolders())
	engine := d.Engine.client.Current(ctx)
	list, err := engine.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, fmt.Errorf("its engine failed to list the volumes: %w", err)
	}
	var named []inventory.Volume
	byName := map[string]*skep.ReportedVolume{}
	mountpoints := map[string]string{}
	for _, v := range list.Items {
		mountpoints[v.Name] = v.Mountpoint
		stamped := func(s *skep.VolumeStamp) bool { return s.Volume == v.Name }
		if !unnamed.IsAnonymousName(v.Name) || slices.ContainsFunc(request.GetStamps(), stamped) {
			byName[v.Name] = &skep.ReportedVolume{Name: v.Name, Defined: volumes.Defined(v.Driver, v.Options)}
			named = append(named, inventory.Volume{Reported: byName[v.Name], Mountpoint: v.Mountpoint})
		}
	}
	running, errRunning := d.Engine.Containers(ctx)
	ofCompose, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", composePathLabel)})
	tasks, errTasks := d.taskContainers(ctx, running)
	if err := cmp.Or(errRunning, err, errTasks); err != nil {
		return nil, fmt.Errorf("its engine failed to list the containers: %w", err)
	}
	addUsers(byName, running)
	d.anonymous.describe(tasks, running, mountpoints)
	if request.GetSizes() {
		usage, err := engine.DiskUsage(ctx, client.DiskUsageOptions{Volumes: true, Verbose: true})
		if err != nil {
			return nil, fmt.Errorf("its engine failed to measure the volumes: %w", err)
		}
		for _, v := range usage.Volumes.Items {
			if byName[v.Name] != nil && v.UsageData != nil && v.UsageData.Size >= 0 {
				byName[v.Name].SizeBytes = new(uint64(v.UsageData.Size))
			}
		}
	}
	bridges := bridgeNetworks(ctx, engine)
	d.Engine.stamping.Lock()
	defer d.Engine.stamping.Unlock()
	report := inventory.Take(vfs.OS(), named, request.GetStamps())
	inventory.AddFiles(report, named, request.GetFiles())
	inventory.AddComposeFolders(report, d.composeFolders(ctx, ofCompose.Items, mountpoints))
	inventory.AddBridges(report, bridges)
	inventory.AddContainers(report, tasks)
	return report, nil
}

// EnsureVolumeID returns the ID of the volume at mountpoint; see [inventory.EnsureID].
func (e *Engine) EnsureVolumeID(mountpoint string) string {
	e.stamping.Lock()
	defer e.stamping.Unlock()
	return inventory.EnsureID(vfs.OS(), mountpoint)
}

// bridgeNetworks names the bridge networks that users have created. They only explain an error, so a failure to
// list them must neither fail nor hold up the report of the volumes.
func bridgeNetworks(ctx context.Context, engine *client.Client) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	list, _ := engine.NetworkList(ctx, client.NetworkListOptions{})
	for _, n := range list.Items {
		if n.Driver == "bridge" && n.Name != "bridge" && n.Name != "docker_gwbridge" {
			names = append(names, n.Name)
		}
	}
	return names
}

// addUsers adds the containers to the volumes that they mount, in a fixed order.
func addUsers(byName map[string]*skep.ReportedVolume, running []container.Summary) {
	slices.SortFunc(running, func(a, b container.Summary) int { return strings.Compare(a.ID, b.ID) })
	for _, c := range running {
		for _, m := range c.Mounts {
			switch v := byName[m.Name]; {
			case v == nil || m.Type != mount.TypeVolume:
			case IsTask(c.Labels, c.Names...):
				v.TaskIds = append(v.TaskIds, c.Labels[taskIDLabel])
			default:
				project := fmt.Sprintf("%.200s", c.Labels[composeProjectLabel])
				v.Outsiders = append(v.Outsiders, &skep.OutsideContainer{Name: nameOf(c), ComposeProject: project, Writes: m.RW})
			}
		}
	}
}

// nameOf returns a container's own name. The others are those of links, such as "/web/db".
func nameOf(c container.Summary) string {
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}
