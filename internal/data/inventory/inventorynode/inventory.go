package inventorynode

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/anonymous/anonymousnode"
	"skep/internal/data/copiedfiles"
	"skep/internal/data/hostfolders"
	"skep/internal/data/inventory/composehistory"
	"skep/internal/data/inventory/imagehistory"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/data/volumedefs"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/sys/vfs"
	"skep/model"
)

// Reporter takes the inventory of an engine. All exported fields are required.
type Reporter struct {
	Engine   *localengine.Engine
	Listings *localengine.ListingCache
	Kills    *taskcontainer.MemoryKills
	Folders  *hostfolders.Tracker
	Compose  *composehistory.Recorder
	Images   *imagehistory.Recorder
	// PausedByBackup returns the IDs of the containers that a backup has paused, or is about to.
	PausedByBackup func() []string
	// CheckAssumptions examines whether the engine still does what swarmd relies on.
	CheckAssumptions func(context.Context, *localengine.Engine, *localengine.Listing)
	Log              *slog.Logger

	copies      copiedfiles.Checker
	anonymous   anonymousnode.Searcher // of tasks
	provisional anonymousnode.Provisional
	// aliases holds what describeNeighbours has read.
	aliases atomic.Pointer[endpointAliases]
}

// TakeInventory writes the requested stamps, and reports the engine's named volumes and their users, the
// containers of its tasks, and the folders of its Compose projects.
func (r *Reporter) TakeInventory(ctx context.Context, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
	r.Folders.RecordNewFolders(ctx, request.GetFolders())
	l, err := r.listFor(ctx, request)
	if err != nil {
		return nil, err
	}
	var named []volumerecord.Volume
	byName := map[string]*skep.ReportedVolume{}
	mountpoints := map[string]string{}
	for _, v := range l.Volumes {
		mountpoints[v.Name] = v.Mountpoint
		stamped := func(s *skep.VolumeStamp) bool { return s.Volume == v.Name }
		if !anonymous.IsVolumeName(v.Name) || slices.ContainsFunc(request.GetStamps(), stamped) {
			byName[v.Name] = &skep.ReportedVolume{Name: v.Name, Defined: model.IsDefinedVolume(v.Driver, v.Options)}
			byName[v.Name].Project = fmt.Sprintf("%.200s", cmp.Or(v.Labels[model.StackLabel], v.Labels[localengine.ComposeProjectLabel]))
			if v.Driver == "local" && len(v.Options) > 0 { // an engine may not know the options of a plugin's volume
				byName[v.Name].Definition = volumedefs.Digest(&api.Driver{Options: v.Options})
			}
			named = append(named, volumerecord.Volume{Reported: byName[v.Name], Mountpoint: v.Mountpoint})
		}
	}
	addUsers(byName, l.Running)
	tasks := describeTasks(l, r.Kills)
	addFailedChecks(ctx, r.Engine, tasks, l.Running)
	r.anonymous.Describe(tasks, l.Running, mountpoints)
	r.provisional.Describe(named, request.GetRoutine())
	if request.GetSizes() {
		usage, err := r.Engine.Docker(ctx).DiskUsage(ctx, client.DiskUsageOptions{Volumes: true, Verbose: true})
		if err != nil {
			return nil, fmt.Errorf("its engine failed to measure the volumes: %w", err)
		}
		for _, v := range usage.Volumes.Items {
			if byName[v.Name] != nil && v.UsageData != nil && v.UsageData.Size >= 0 {
				byName[v.Name].SizeBytes = new(uint64(v.UsageData.Size))
			}
		}
	}
	found := &skep.VolumeReport{Containers: tasks, BridgeNetworks: l.Bridges, Neighbours: l.Neighbours}
	found.ComposePredecessors = r.Compose.Predecessors(ctx, l, request.GetSuperseded())
	found.ImageUses = r.Images.Uses(ctx, l, found.ComposePredecessors)
	found.Tags = imagehistory.DescribeTags(ctx, r.Engine, request.GetTags(), localengine.UsesContainerdStore(l.Info))
	found.FoundFolders = slices.Sorted(maps.Keys(r.Folders.Resolve(ctx, request.GetSoughtFolders())))
	found.FailingComposeChecks = failingComposeChecks(ctx, r.Engine, request.GetChecksOfProject(), l.OfCompose)
	found.StaleCopies = r.copies.Stale(ctx, request.GetCopies())
	found.MoveRecords = r.moveRecords(ctx, l.Info.DockerRootDir, request.GetStamps())
	r.CheckAssumptions(ctx, r.Engine, l)
	found.UnmetAssumptions = r.Engine.Assumptions.Unmet()
	r.Engine.Stamping.Lock()
	defer r.Engine.Stamping.Unlock()
	report := Take(vfs.OS(), named, request.GetStamps())
	report.RunsWatchtower = slices.ContainsFunc(l.Running, isWatchtower)
	found.Files = ExamineFiles(named, request.GetFiles())
	found.ComposeContainers, found.StoppedComposeContainers = describeComposeContainers(l.OfCompose)
	found.ComposeDuplicates = composeDuplicates(l)
	found.ComposeFolders, found.SmallComposeVolumes = r.Compose.Folders(ctx, l.OfCompose, mountpoints)
	found.ComposeHostNames = r.Compose.Names(ctx, l)
	found.TasksWithoutResolver = tasksWithoutResolver(l.Early, readMachineFile)
	Fill(report, found)
	return report, nil
}

// isWatchtower relies on the label by which Watchtower and its forks recognize their own containers.
func isWatchtower(c container.Summary) bool {
	return c.Labels["com.centurylinklabs.watchtower"] == "true"
}

// addUsers adds the containers to the volumes that they mount.
func addUsers(byName map[string]*skep.ReportedVolume, running []container.Summary) {
	for _, c := range running {
		for _, m := range c.Mounts {
			switch v := byName[m.Name]; {
			case v == nil || m.Type != mount.TypeVolume:
			case localengine.IsTask(c.Labels, c.Names...):
				v.TaskIds = append(v.TaskIds, c.Labels[localengine.TaskIDLabel])
			default:
				project := fmt.Sprintf("%.200s", c.Labels[localengine.ComposeProjectLabel])
				v.Outsiders = append(v.Outsiders, &skep.OutsideContainer{Name: localengine.NameOf(c), ComposeProject: project, Writes: m.RW})
			}
		}
	}
}
