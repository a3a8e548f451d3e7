package movenode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/data/anonymous/anonymousnode"
	"skep/internal/data/claims"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/data/mirror"
	"skep/internal/engine/localengine"
	"skep/internal/sys/vfs"
	"skep/model"
)

// act performs the action of a request.
func act(
	ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest, in io.ReadCloser, out io.Writer, progress func(uint64),
) (*skep.NodeMoveReply, error) {
	reply := &skep.NodeMoveReply{}
	var each func(*skep.MovedVolume) error
	switch r.GetAction() {
	case skep.NodeMoveRequest_INSPECT, skep.NodeMoveRequest_MEASURE:
		return inspectForMove(ctx, e, r)
	case skep.NodeMoveRequest_PULL:
		return reply, pullMissing(ctx, e, r.Images)
	case skep.NodeMoveRequest_CLEAN:
		return reply, errors.Join(cleanFolders(ctx, e, r), cleanMove(ctx, e, r))
	case skep.NodeMoveRequest_SEND:
		each = func(v *skep.MovedVolume) error {
			dir, err := sourceDir(ctx, e, v, r.LastPass)
			if err != nil {
				return err
			}
			reply.SentBytes, err = mirror.Send(ctx, mirror.Source{Dir: dir, Last: r.LastPass, Progress: progress, Now: time.Now()}, in, out)
			return err
		}
	case skep.NodeMoveRequest_RECEIVE:
		each = func(v *skep.MovedVolume) error {
			stage, err := stageOf(ctx, e, r.MoveId, v)
			if err != nil {
				return err
			}
			isVolume := !filepath.IsAbs(v.Name)
			if isVolume && !r.LastPass { // a folder is put in place by plain renames
				if err := checkExchange(stage); err != nil {
					return err
				}
			}
			return mirror.Receive(ctx, stage, r.LastPass, in, out)
		}
	case skep.NodeMoveRequest_INSTALL:
		reply.VolumeIds = map[string]string{}
		each = func(v *skep.MovedVolume) (err error) {
			if filepath.IsAbs(v.Name) {
				replaced, err := installFolder(ctx, e, r.MoveId, v)
				if replaced != "" {
					reply.Replaced = append(reply.Replaced, replaced)
				}
				return err
			}
			reply.VolumeIds[v.Name], err = install(ctx, e, r.MoveId, v)
			return err
		}
	case skep.NodeMoveRequest_DISCARD:
		each = func(v *skep.MovedVolume) error { return discard(ctx, e, v) }
	default:
		return nil, model.Errorf(model.Unimplemented, "its swarmd does not know this step of a move: upgrade it")
	}
	for _, v := range r.Volumes {
		switch err := each(v); {
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
			return nil, model.Errorf(model.Precondition, "its disk is full: free some space for %s", claims.DataName(v.Name))
		case err != nil:
			return nil, fmt.Errorf("%s: %w", claims.DataName(v.Name), err)
		}
	}
	return reply, nil
}

// localVolume is a volume that exists.
type localVolume struct {
	*skep.InspectedVolume
	dir string
	// containers holds those that mount it, whether they run or not.
	containers []container.Summary
}

// hasMounts reports whether a container has started and not finished.
func hasMounts(c container.Summary) bool {
	return c.State != container.StateCreated && c.State != container.StateExited && c.State != container.StateDead
}

// runningContainer returns the name of a container that has the volume mounted now, or "".
func (v *localVolume) runningContainer() string {
	for _, c := range v.containers {
		if hasMounts(c) {
			return localengine.NameOf(c)
		}
	}
	return ""
}

// searchTimeout limits the search for writes to a volume that a build has filled.
const searchTimeout = 30 * time.Second

// findVolume returns nil if there is no such volume.
func findVolume(ctx context.Context, e *localengine.Engine, name string) (*localVolume, error) {
	engine := e.Docker(ctx)
	found, err := engine.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if errdefs.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	users, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("volume", name)})
	if err != nil {
		return nil, err
	}
	v := &localVolume{dir: found.Volume.Mountpoint, containers: users.Items, InspectedVolume: &skep.InspectedVolume{
		Volume:  &skep.MovedVolume{Name: name, Labels: found.Volume.Labels},
		Defined: model.IsDefinedVolume(found.Volume.Driver, found.Volume.Options),
	}}
	for _, c := range users.Items {
		if hasMounts(c) && !localengine.IsTask(c.Labels, c.Names...) {
			v.Outsiders = append(v.Outsiders, localengine.NameOf(c))
		}
	}
	if v.Defined {
		return v, nil
	}
	if v.Volume.Id, err = volumerecord.ID(vfs.OS(), v.dir); err != nil {
		return nil, model.Errorf(model.Precondition, "swarmd cannot read %s: run it as root, on the engine's host: %w", v.dir, err)
	}
	if anonymousnode.IsUnwritten(name, v.dir, time.Now().Add(searchTimeout)) {
		v.Empty = true // the service has run here before it had data
		return v, nil
	}
	v.Empty, err = mirror.Empty(v.dir)
	return v, err
}

func inspectForMove(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest) (*skep.NodeMoveReply, error) {
	info, err := e.Info(ctx)
	if err != nil {
		return nil, err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(filepath.Join(info.DockerRootDir, "volumes"), &disk); err != nil {
		return nil, model.Errorf(model.Precondition, "swarmd cannot read %s: run it as root, on the engine's host: %w", info.DockerRootDir, err)
	}
	reply := &skep.NodeMoveReply{AvailableBytes: disk.Bavail * uint64(disk.Bsize)}
	reply.Device, _ = spaceAt(filepath.Join(info.DockerRootDir, "volumes"))
	if reply.Folders, err = inspectFolders(ctx, e, r); err != nil {
		return nil, err
	}
	if slices.Contains(info.SecurityOptions, "name=userns") { // the engine names its directory after the mapping
		reply.Remapping = filepath.Base(info.DockerRootDir)
	}
	for _, path := range r.Paths {
		if isMissing(path) {
			reply.MissingPaths = append(reply.MissingPaths, path)
		}
	}
	for _, requested := range r.Volumes {
		v, err := findVolume(ctx, e, requested.Name)
		if err == nil && v != nil && !v.Defined && r.Action == skep.NodeMoveRequest_MEASURE {
			var usage mirror.Usage
			usage, err = mirror.Measure(ctx, v.dir)
			v.Volume.SizeBytes, v.Volume.Files = usage.Bytes, usage.Files
		}
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", requested.Name, err)
		}
		if v != nil {
			reply.Volumes = append(reply.Volumes, v.InspectedVolume)
		}
	}
	return reply, nil
}

// isMissing reports whether a path does not exist. With a final slash, an empty folder is missing too.
func isMissing(path string) bool {
	_, err := os.Stat(path)
	if err == nil && strings.HasSuffix(path, "/") {
		empty, _ := mirror.Empty(path) // an unreadable folder may have files
		return empty
	}
	return errors.Is(err, fs.ErrNotExist)
}

// pullMissing keeps the pulls out of the time for which the services are stopped, and finds those that fail before.
func pullMissing(ctx context.Context, e *localengine.Engine, images []*skep.MoveImage) error {
	engine := e.Docker(ctx)
	for _, image := range images {
		if _, err := engine.ImageInspect(ctx, image.Reference); err == nil {
			continue
		} else if !errdefs.IsNotFound(err) {
			return err
		}
		pull, err := engine.ImagePull(ctx, image.Reference, client.ImagePullOptions{RegistryAuth: image.RegistryAuth})
		if err == nil {
			_ = pull.Wait(ctx) // the image is missing afterwards if this fails
			_, err = engine.ImageInspect(ctx, image.Reference)
		}
		if err != nil {
			return model.Errorf(model.Precondition, "it cannot pull image %s: push the image, or load it there: %w", image.Reference, err)
		}
	}
	return nil
}

// sourceDir returns the path of a volume, a folder or a file that is still the one that was planned.
func sourceDir(ctx context.Context, e *localengine.Engine, planned *skep.MovedVolume, last bool) (string, error) {
	if filepath.IsAbs(planned.Name) {
		return planned.Name, checkSourceFolder(ctx, e, planned, last)
	}
	switch v, err := findVolume(ctx, e, planned.Name); {
	case err != nil:
		return "", err
	case v == nil || v.Defined || v.Volume.Id != planned.Id:
		return "", model.Errorf(model.Precondition, "it was deleted or replaced")
	case len(v.Outsiders) > 0:
		return "", model.Errorf(model.Precondition, "container %s uses it: run 'docker stop %[1]s' there", v.Outsiders[0])
	case last && v.runningContainer() != "":
		return "", fmt.Errorf("container %s still uses it", v.runningContainer())
	default:
		return v.dir, nil
	}
}

// stageOf returns the stage of a volume or a path. For a volume, it creates the staging volume of its move.
func stageOf(ctx context.Context, e *localengine.Engine, moveID string, v *skep.MovedVolume) (mirror.Stage, error) {
	if filepath.IsAbs(v.Name) {
		return prepareStageBeside(moveID, v)
	}
	staging, err := e.Docker(ctx).VolumeCreate(ctx, client.VolumeCreateOptions{Name: claims.StagingPrefix + moveID})
	if err != nil {
		return mirror.Stage{}, engineFull(err)
	}
	return stageIn(staging.Volume.Mountpoint, v)
}

// engineFull gives the engine's error for a full disk its number back.
func engineFull(err error) error {
	if strings.Contains(err.Error(), unix.ENOSPC.Error()) {
		return unix.ENOSPC
	}
	return err
}

func stagesIn(mountpoint string) string { return filepath.Join(filepath.Dir(mountpoint), "copies") }

func stageIn(mountpoint string, v *skep.MovedVolume) (mirror.Stage, error) {
	if !filepath.IsLocal(v.Name) || !filepath.IsAbs(mountpoint) {
		return mirror.Stage{}, model.Errorf(model.Precondition, "it has no local directory")
	}
	return stageAt(filepath.Join(stagesIn(mountpoint), v.Name))
}

func stageAt(dir string) (mirror.Stage, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return mirror.Stage{Dir: dir, Boot: strings.TrimSpace(string(boot))}, err
}

// checkExchange finds out during the first pass, while the services still run, whether [install] can work here.
func checkExchange(stage mirror.Stage) error {
	err := mirror.TryExchange(stage.Dir)
	if errors.Is(err, mirror.ErrNoExchange) {
		return model.Errorf(model.Precondition, "%w: choose another node, or keep Docker's data on ext4, XFS, btrfs, or ZFS 2.2 or later", err)
	}
	return err
}

// install puts the verified copy in the place of a volume that is new, empty or the expected outdated copy.
// It returns the ID of the volume.
func install(ctx context.Context, e *localengine.Engine, moveID string, planned *skep.MovedVolume) (string, error) {
	stage, err := stageOf(ctx, e, moveID, planned)
	if err != nil {
		return "", err
	}
	create := client.VolumeCreateOptions{Name: planned.Name, Labels: planned.Labels}
	if _, err := e.Docker(ctx).VolumeCreate(ctx, create); err != nil { // it leaves an existing volume alone
		return "", engineFull(err)
	}
	v, err := findVolume(ctx, e, planned.Name)
	switch {
	case err != nil:
		return "", err
	case v == nil:
		return "", errors.New("it was deleted")
	case v.runningContainer() != "":
		return "", model.Errorf(model.Precondition, "container %s uses a volume of that name", v.runningContainer())
	}
	outdated := planned.ReplacesId != "" && v.Volume.Id == planned.ReplacesId
	if v.Defined || !v.Empty && !outdated && !stage.Installed(v.dir) {
		return "", model.Errorf(model.Precondition, "a volume of that name has other data")
	}
	if err := stage.Install(v.dir); err != nil {
		return "", err
	}
	return EnsureVolumeID(e, v.dir), nil
}

// cleanMove removes the staging volume, and the requested volumes if they are the copies that it has installed.
func cleanMove(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest) error {
	staging, err := e.Docker(ctx).VolumeInspect(ctx, claims.StagingPrefix+r.MoveId, client.VolumeInspectOptions{})
	if errdefs.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	for _, planned := range r.Volumes {
		if filepath.IsAbs(planned.Name) {
			continue
		}
		stage, stageErr := stageIn(staging.Volume.Mountpoint, planned)
		v, err := findVolume(ctx, e, planned.Name)
		if err = errors.Join(stageErr, err); err == nil && v != nil && stage.Installed(v.dir) {
			err = removeVolume(ctx, e, v)
		}
		if err != nil && model.KindOf(err) != model.Precondition { // a copy that has found a user stays
			return err
		}
	}
	// The engine would hold up all other volumes while it deletes this much.
	if err := os.RemoveAll(stagesIn(staging.Volume.Mountpoint)); err != nil {
		return err
	}
	_, err = e.Docker(ctx).VolumeRemove(ctx, staging.Volume.Name, client.VolumeRemoveOptions{})
	return err
}

func discard(ctx context.Context, e *localengine.Engine, outdated *skep.MovedVolume) error {
	v, err := findVolume(ctx, e, outdated.Name)
	if err != nil || v == nil {
		return err
	}
	if v.Defined || v.Volume.Id != outdated.Id {
		return model.Errorf(model.Precondition, "it was created again or has driver options, so it was not deleted")
	}
	return removeVolume(ctx, e, v)
}

// removeVolume also removes the containers of tasks that have finished or were stopped before they started, which the
// engine counts as users of the volume.
func removeVolume(ctx context.Context, e *localengine.Engine, v *localVolume) error {
	for _, c := range v.containers {
		if hasMounts(c) || !localengine.IsTask(c.Labels, c.Names...) {
			return model.Errorf(model.Precondition, "container %s uses it, so it was not deleted", localengine.NameOf(c))
		}
	}
	engine := e.Docker(ctx)
	for _, c := range v.containers {
		if _, err := engine.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	_, err := engine.VolumeRemove(ctx, v.Volume.Name, client.VolumeRemoveOptions{})
	return err
}
