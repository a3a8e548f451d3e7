package enginecheck

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/agent"
	"skep/api"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/machine/enginestop"
	"skep/internal/machine/pairing/pairingnode"
)

type examination func(context.Context, *localengine.Engine, *localengine.Listing) verdict

type check struct {
	assumption localengine.Assumption
	examine    examination
}

func checks() []check {
	return []check{{
		"swarmd cannot read the engine's docker-state.json, so Docker may not start after a boot without a network",
		membershipFile,
	}, {
		"swarmd cannot read the engine's certificates, so it cannot announce a stop of Docker, or keep the node after a change of address",
		certificates,
	}, {
		"swarmd cannot read the engine's database of tasks, so tasks do not get their grace periods when Docker stops",
		taskDatabase,
	}, {
		"swarmd does not recognize the containers of tasks, so it cannot pause them for backups, stop them, or keep their files",
		taskNames,
	}, {
		"swarmd cannot find the processes of containers, so deploys cannot see whether a task listens, and loopback ports do not work",
		processes,
	}, {
		"swarmd does not understand the status of containers, so it misses failing health checks",
		healthStatus,
	}, {
		"swarmd does not recognize the image store, so it may prune images that were built on the machine",
		imageStore,
	}, {
		"swarmd does not know where volumes keep their files, so it misses the data in anonymous volumes",
		volumeLayout,
	}}
}

// verdictOnFile judges the result of reading a file in the engine's data directory. A swarmd that is not root may not
// read there, which is a documented limit.
func verdictOnFile(l *localengine.Listing, err error) verdict {
	if err == nil {
		return holds
	}
	if _, dirErr := os.Stat(l.Info.DockerRootDir); dirErr != nil || errors.Is(err, fs.ErrPermission) {
		return undecided
	}
	return fails
}

func membershipFile(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	return verdictOnFile(l, pairingnode.CheckMembershipFile(l.Info))
}

func certificates(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	return verdictOnFile(l, enginestop.CheckCertificates(l.Info.DockerRootDir))
}

func isTask(c container.Summary) bool { return localengine.IsTask(c.Labels, c.Names...) }

// maxDatabaseSize keeps an examination cheap. In an old swarm, the engine's database of tasks can have gigabytes.
const maxDatabaseSize = 16 << 20

// readTasks returns no records and no error if the database is too large or too busy.
func readTasks(dataDir string) (records map[string]agent.Record, _ error) {
	file, err := os.Stat(enginestop.TasksFile(dataDir))
	if err != nil || file.Size() > maxDatabaseSize {
		return nil, err
	}
	records, err = enginestop.ReadTasks(dataDir)
	if errors.Is(err, enginestop.ErrBusy) {
		return records, nil
	}
	return records, err
}

func taskDatabase(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	if !slices.ContainsFunc(l.Running, isTask) {
		return undecided
	}
	records, err := readTasks(l.Info.DockerRootDir)
	if err != nil {
		return verdictOnFile(l, err)
	}
	if len(records) == 0 {
		// The engine deletes the record of a removed task before its container has stopped, which can take long.
		return undecided
	}
	for _, record := range records {
		if record.Task.GetSpec().GetRuntime() != nil {
			return holds
		}
	}
	return fails
}

// taskNames compares the engine's own records with what swarmd concludes from the names and labels of containers.
func taskNames(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	if slices.ContainsFunc(l.Running, isTask) {
		return holds
	}
	if len(l.Running) == 0 {
		return undecided
	}
	records, _ := readTasks(l.Info.DockerRootDir) // taskDatabase reports a failure
	for _, record := range records {
		runsInContainer := record.Task.GetSpec().GetContainer() != nil && record.Status.GetState() == api.TaskState_RUNNING
		isItsContainer := func(c container.Summary) bool { return c.ID == record.Status.GetContainer().GetContainerId() }
		if runsInContainer && slices.ContainsFunc(l.Running, isItsContainer) {
			return fails
		}
	}
	return undecided
}

func processes(ctx context.Context, e *localengine.Engine, l *localengine.Listing) verdict {
	if os.Geteuid() != 0 {
		return undecided // /proc may hide the processes of others
	}
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	pidOf := func(containerID string) int {
		r, err := e.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
		if err != nil || r.Container.State == nil {
			return 0
		}
		return r.Container.State.Pid
	}
	result := undecided
	for _, c := range l.Running {
		pid := pidOf(c.ID)
		if pid == 0 {
			continue
		}
		if _, err := taskcontainer.LocalPID(c.ID, pid); err == nil {
			return holds
		}
		if pidOf(c.ID) == pid { // it has not merely exited
			result = fails
		}
	}
	return result
}

// healthStatus compares the text that swarmd reads with the field that engines have since API 1.52.
func healthStatus(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	for _, c := range l.Running {
		if c.State == container.StateRunning && c.Health != nil && c.Health.Status == container.Healthy {
			return verdictOf(strings.HasSuffix(c.Status, "(healthy)"))
		}
	}
	return undecided
}

func imageStore(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	const defaultSnapshotter = "overlayfs" // no driver of the classic store has this name
	return verdictOf(l.Info.Driver != defaultSnapshotter || localengine.UsesContainerdStore(l.Info))
}

func volumeLayout(_ context.Context, _ *localengine.Engine, l *localengine.Listing) verdict {
	for _, v := range l.Volumes {
		if v.Driver == "local" {
			return verdictOf(strings.HasSuffix(v.Mountpoint, "/"+filepath.Join(v.Name, "_data")))
		}
	}
	return undecided
}
