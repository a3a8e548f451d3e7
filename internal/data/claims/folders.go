package claims

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file says which folders of a task need their disk. A node records the mount point that holds each of them, with or
// without a claim, and the task waits while that is not mounted.

// FoldersOf returns the paths on n whose disks must be mounted before t starts there.
func FoldersOf(s *store.Snapshot, n *api.Node, t *api.Task) []string {
	svc, _ := s.Services.Get(t.GetServiceId())
	var folders, propagating []string
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		source := boundPath(mount)
		if source == "" {
			continue
		}
		m, lasting := expand(source, svc, t)
		switch folder := path.Clean(m.NameOn(n)); {
		case !lasting, !path.IsAbs(folder), KindOf(nil, Bind(folder)) != Folder:
		case propagatesMounts(mount):
			propagating = append(propagating, folder)
		default:
			folders = append(folders, folder)
		}
	}
	return slices.DeleteFunc(folders, func(folder string) bool { return withinAny(folder, propagating...) })
}

// TemporaryFoldersOf returns the paths of a project's task that its node may have to create again before it starts.
func TemporaryFoldersOf(t *api.Task) (folders []string) {
	if !state.IsProject(&api.ServiceSpec{Annotations: t.GetServiceAnnotations()}) {
		return nil
	}
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if m.GetType() == api.Mount_BIND && IsTemporaryFolder(m.GetSource()) {
			folders = append(folders, path.Clean(m.GetSource()))
		}
	}
	return folders
}

// FoldersOn returns the folders of all tasks on n, sorted. Ended tasks count, because a stopped service or a job has no
// other tasks.
func FoldersOn(s *store.Snapshot, n *api.Node) []string {
	var folders []string
	for t := range s.TasksOn(n.GetId()) {
		folders = append(folders, FoldersOf(s, n, t)...)
	}
	slices.Sort(folders)
	return slices.Compact(folders)
}

// boundPath returns the path of the node that m binds, itself or through the options of a local volume, or "".
func boundPath(m *api.Mount) string {
	if m.GetType() == api.Mount_BIND {
		return m.GetSource()
	}
	options := m.GetVolumeOptions().GetDriverConfig().GetOptions()
	flags := strings.Split(options["o"], ",")
	if IsLocalVolume(m) && (slices.Contains(flags, "bind") || slices.Contains(flags, "rbind")) {
		return options["device"]
	}
	return ""
}

// propagatesMounts reports whether a container sees what is mounted later below the source of m. It may be the one that
// mounts it, as with rclone, and would then wait for itself.
func propagatesMounts(m *api.Mount) bool {
	switch m.GetBindOptions().GetPropagation() {
	case api.Mount_BindOptions_SHARED, api.Mount_BindOptions_RSHARED, api.Mount_BindOptions_SLAVE, api.Mount_BindOptions_RSLAVE:
		return true
	default:
		return false
	}
}

// AboutToStart reports whether t, which may be nil, has a node that is to start it and has not done so.
func AboutToStart(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	return reached >= api.TaskState_ASSIGNED && reached <= api.TaskState_READY && model.Wanted(t.GetDesiredState())
}

// diskRemedy separates the reason and the remedy in the result of [UnmountedError].
const diskRemedy = "; mount the disk, or "

// UnmountedError returns the error in the status of a task that waits for the disk with a folder on n.
func UnmountedError(s *store.Snapshot, n *api.Node, f *skep.UnmountedFolder) string {
	return fmt.Sprintf("folder %s is on the disk at %.500s, which is not mounted on node %s"+diskRemedy+
		"run 'swarmctl volume confirm %s --node %s' to use the folder as it is",
		f.Path, f.MountPoint, state.NodeName(n), escape.Argument(f.Path), pair.Ref(s.Nodes.All(), n))
}

// AwaitsDisk reports whether t has such an error.
func AwaitsDisk(t *api.Task) bool {
	return AboutToStart(t) && strings.Contains(t.GetStatus().GetErr(), diskRemedy)
}

// AwaitedDisk returns the two parts of that error.
func AwaitedDisk(t *api.Task) (reason, remedy string) {
	reason, alternative, _ := strings.Cut(t.GetStatus().GetErr(), diskRemedy)
	return reason, strings.TrimPrefix(diskRemedy, "; ") + alternative
}
