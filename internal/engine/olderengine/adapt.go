package olderengine

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// Host settings could apply these settings too, but would cost the service its virtual IP, its updates without a gap and
// its deploys from CI. Nothing here is stored, so no running task restarts for it, nor for an upgrade of Docker.

// The labels that tell swarmd what is left to do for a container. Only the tasks that an engine gets have them.
const (
	// OOMScoreLabel holds the ID of the task, a colon, and the score. An image can supply a label, but cannot know the ID.
	OOMScoreLabel = state.Prefix + "oom-score"
	// TmpfsLabel is present if the container has volumes that stand in for tmpfs mounts.
	TmpfsLabel = state.Prefix + "tmpfs-volumes"
)

// TmpfsVolumePrefix begins the name of a volume that stands in for a tmpfs mount of one task.
const TmpfsVolumePrefix = "skep-tmpfs."

// openToAll is the mode of /dev/shm and /tmp.
const openToAll = 0o1777

// Adapt returns t as the engine of n gets it. It does not modify t.
func Adapt(n *api.Node, t *api.Task) *api.Task {
	stored, hasDockersAgent := t.GetSpec().GetContainer(), !model.RunsSwarmd(n)
	dropsScore := hasDockersAgent && stored.GetOomScoreAdj() != 0 && predates(n, OOMScore, 0)
	dropsExec := hasDockersAgent && slices.ContainsFunc(stored.GetMounts(), isExecutableTmpfs) && predates(n, tmpfsOptions, 0)
	sharedMemory := slices.IndexFunc(stored.GetMounts(), isSharedMemoryWithoutMode)
	if !dropsScore && !dropsExec && sharedMemory < 0 {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	c := sent.Spec.GetContainer()
	if sharedMemory >= 0 {
		m := c.Mounts[sharedMemory]
		m.TmpfsOptions = cmp.Or(m.TmpfsOptions, &api.Mount_TmpfsOptions{})
		m.TmpfsOptions.Mode = openToAll
	}
	if dropsScore {
		addLabel(c, OOMScoreLabel, fmt.Sprintf("%s:%d", t.Id, c.OomScoreAdj))
	}
	for i, m := range c.Mounts {
		if dropsExec && isExecutableTmpfs(m) {
			c.Mounts[i] = asVolume(m, fmt.Sprintf("%s%s.%d", TmpfsVolumePrefix, t.Id, i))
			addLabel(c, TmpfsLabel, "true")
		}
	}
	return sent
}

// ParseOOMScore returns the score in the OOMScoreLabel of a task's container, or 0.
func ParseOOMScore(label, taskID string) int {
	text, isOfTask := strings.CutPrefix(label, taskID+":")
	if !isOfTask {
		return 0
	}
	score, _ := strconv.Atoi(text) // 0 if it is invalid
	return score
}

func addLabel(c *api.ContainerSpec, key, value string) {
	labels := map[string]string{}
	maps.Copy(labels, c.Labels)
	labels[key] = value
	c.Labels = labels
}

// isSharedMemoryWithoutMode reports whether m is what shm_size becomes. With runc 1.3.3, only root could write to it.
func isSharedMemoryWithoutMode(m *api.Mount) bool {
	return m.Type == api.Mount_TMPFS && path.Clean(m.Target) == "/dev/shm" && m.GetTmpfsOptions().GetMode() == 0
}

func isExecutableTmpfs(m *api.Mount) bool {
	options, _ := model.ParseTmpfsOptions(m.GetTmpfsOptions().GetOptions()) // a stored spec is valid
	return m.Type == api.Mount_TMPFS && slices.ContainsFunc(options, func(o []string) bool { return slices.Equal(o, []string{"exec"}) })
}

// asVolume returns a local volume in memory, which an engine mounts without noexec.
func asVolume(tmpfs *api.Mount, name string) *api.Mount {
	options := fmt.Sprintf("nosuid,nodev,mode=%o", cmp.Or(tmpfs.TmpfsOptions.Mode, openToAll))
	if size := tmpfs.TmpfsOptions.SizeBytes; size > 0 {
		options += fmt.Sprintf(",size=%d", size)
	}
	driver := &api.Driver{Name: "local", Options: map[string]string{"type": "tmpfs", "device": "tmpfs", "o": options}}
	return &api.Mount{
		Type: api.Mount_VOLUME, Source: name, Target: tmpfs.Target, Readonly: tmpfs.Readonly,
		VolumeOptions: &api.Mount_VolumeOptions{Nocopy: true, DriverConfig: driver},
	}
}
