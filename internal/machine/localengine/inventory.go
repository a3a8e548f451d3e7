package localengine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/volumes"
	"skep/internal/volumes/inventory"
	"skep/internal/volumes/unnamed"
	"skep/vfs"
)

const composeProjectLabel = "com.docker.compose.project"

// TakeInventory writes the requested stamps, and reports the engine's named volumes and their users, the
// containers of its tasks, and the folders of its Compose projects.
func (d *Disk) TakeInventory(ctx context.Context, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
	d.recordNewFolders(ctx, request.GetFolders())
	l, err := d.listFor(ctx, request)
	if err != nil {
		return nil, err
	}
	var named []inventory.Volume
	byName := map[string]*skep.ReportedVolume{}
	mountpoints := map[string]string{}
	for _, v := range l.volumes {
		mountpoints[v.Name] = v.Mountpoint
		stamped := func(s *skep.VolumeStamp) bool { return s.Volume == v.Name }
		if !unnamed.IsAnonymousName(v.Name) || slices.ContainsFunc(request.GetStamps(), stamped) {
			byName[v.Name] = &skep.ReportedVolume{Name: v.Name, Defined: volumes.Defined(v.Driver, v.Options)}
			if v.Driver == "local" && len(v.Options) > 0 { // an engine may not know the options of a plugin's volume
				byName[v.Name].Definition = volumes.Digest(&api.Driver{Options: v.Options})
			}
			named = append(named, inventory.Volume{Reported: byName[v.Name], Mountpoint: v.Mountpoint})
		}
	}
	addUsers(byName, l.running)
	tasks := describeTasks(l, &d.Engine.kills)
	d.Engine.addFailedChecks(ctx, tasks, l.running)
	d.anonymous.describe(tasks, l.running, mountpoints)
	if request.GetSizes() {
		usage, err := d.Engine.Docker(ctx).DiskUsage(ctx, client.DiskUsageOptions{Volumes: true, Verbose: true})
		if err != nil {
			return nil, fmt.Errorf("its engine failed to measure the volumes: %w", err)
		}
		for _, v := range usage.Volumes.Items {
			if byName[v.Name] != nil && v.UsageData != nil && v.UsageData.Size >= 0 {
				byName[v.Name].SizeBytes = new(uint64(v.UsageData.Size))
			}
		}
	}
	found := &skep.VolumeReport{Containers: tasks, BridgeNetworks: l.bridges, Neighbours: l.neighbours}
	found.ComposePredecessors = d.composePredecessors(ctx, l, request.GetSuperseded())
	found.ImageUses = d.imageUses(ctx, l, found.ComposePredecessors)
	found.Tags = d.Engine.describeTags(ctx, request.GetTags(), usesContainerdStore(l.info))
	found.FailingComposeChecks = d.Engine.failingComposeChecks(ctx, request.GetChecksOfProject(), l.ofCompose)
	found.StaleCopies = d.copies.Stale(ctx, request.GetCopies())
	found.MoveRecords = d.moveRecords(ctx, l.info.DockerRootDir, request.GetStamps())
	d.Engine.stamping.Lock()
	defer d.Engine.stamping.Unlock()
	report := inventory.Take(vfs.OS(), named, request.GetStamps())
	report.RunsWatchtower = slices.ContainsFunc(l.running, isWatchtower)
	found.Files = inventory.ExamineFiles(named, request.GetFiles())
	found.ComposeContainers, found.StoppedComposeContainers = describeComposeContainers(l.ofCompose)
	found.ComposeDuplicates = composeDuplicates(l)
	found.ComposeFolders, found.SmallComposeVolumes = d.composeFolders(ctx, l.ofCompose, mountpoints)
	found.ComposeHostNames = d.composeNames(ctx, l)
	if len(l.withoutNameServer) > 0 && machineHasNameServer(readMachineFile) {
		found.TasksWithoutResolver = l.withoutNameServer
	}
	inventory.Fill(report, found)
	return report, nil
}

// isWatchtower relies on the label by which Watchtower and its forks recognize their own containers.
func isWatchtower(c container.Summary) bool {
	return c.Labels["com.centurylinklabs.watchtower"] == "true"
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

// addUsers adds the containers to the volumes that they mount.
func addUsers(byName map[string]*skep.ReportedVolume, running []container.Summary) {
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
