package reservednamesnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/reservednames"
	"skep/internal/state"
)

const (
	// advice appears in the errors of Docker and Compose, as a name, a command or a path.
	advice = "runs-under-skep--use-swarmctl"
	// impossibleMount cannot be created. So the placeholder never starts, and neither does a container that takes its
	// volumes in order to save the data.
	impossibleMount = "/dev/null/this-service-" + advice + ":/" + advice
)

// placeholder describes a container that never starts.
type placeholder struct {
	project string
	// isNotice is set for the one of each project that Compose reports as an orphan. Docker's error about a name in
	// use does not mention Skep, and advises removing the container.
	isNotice bool
}

// placeholdersFor returns the placeholders by name. Of two projects that want a name, the last one gets it.
func placeholdersFor(reservations []*skep.NameReservation) map[string]placeholder {
	wanted := map[string]placeholder{}
	for _, r := range reservations {
		wanted[r.GetContainerName()] = placeholder{project: r.GetProject()}
		wanted[r.GetProject()+"--"+advice] = placeholder{project: r.GetProject(), isNotice: true}
	}
	return wanted
}

// labels returns none by which Compose would take p for the container of a service. Nor has it a working directory, by
// which swarmd finds the containers of Compose.
func (p placeholder) labels() map[string]string {
	labels := map[string]string{reservednames.ProjectLabel: p.project, state.WatchtowerEnableLabel: "false"}
	if p.isNotice {
		labels[state.ComposeProjectLabel] = p.project
		labels[state.ComposeServiceLabel] = advice
		labels["com.docker.compose.project.config_files"] = advice // "docker compose ls" expects it
		labels["com.docker.compose.config-hash"] = advice
		labels["com.docker.compose.container-number"] = "1"
		labels["com.docker.compose.oneoff"] = "False"
	}
	return labels
}

func plainName(name string) string { return strings.TrimPrefix(name, "/") }

// RemoveAll removes the placeholders of an engine whose [Reserver] no longer runs.
func RemoveAll(ctx context.Context, docker *client.Client) error {
	return reconcile(ctx, docker, nil, nil)
}

// reconcile removes the placeholders that are not wanted, and creates the missing ones that are not in foreign. It
// modifies wanted, and brings foreign up to date.
func reconcile(ctx context.Context, docker *client.Client, wanted, foreign map[string]placeholder) error {
	maps.DeleteFunc(foreign, func(name string, p placeholder) bool { return wanted[name] != p })
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", reservednames.ProjectLabel)})
	if err != nil {
		return fmt.Errorf("list the placeholders: %w", err)
	}
	needsImage := len(wanted) > 0
	var failures []error
	for _, c := range found.Items {
		if c.Command != advice || len(c.Names) == 0 { // any image can have the label
			continue
		}
		name := plainName(c.Names[0])
		if p, isWanted := wanted[name]; isWanted && p.project == c.Labels[reservednames.ProjectLabel] {
			delete(wanted, name)
			continue
		}
		if _, err := docker.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
			failures = append(failures, fmt.Errorf("remove the placeholder %s: %w", name, err))
		}
	}
	for _, name := range byUrgency(wanted) {
		if _, isForeign := foreign[name]; isForeign {
			continue
		}
		err := create(ctx, docker, name, wanted[name])
		if errdefs.IsConflict(err) {
			var isForeign bool
			if isForeign, err = resolveConflict(ctx, docker, name, wanted[name]); isForeign {
				foreign[name] = wanted[name]
			}
		}
		isBadName := errdefs.IsInvalidArgument(err)
		if err != nil && !isBadName {
			failures = append(failures, fmt.Errorf("create the placeholder %s: %w", name, err))
		}
	}
	if !needsImage && len(found.Items) > 0 {
		_, _ = docker.ImageRemove(ctx, reservednames.ImageName, client.ImageRemoveOptions{}) // it takes no space, and any prune removes it
	}
	return errors.Join(failures...)
}

// byUrgency returns the names with the notices last, since a script may run Compose right after a prune.
func byUrgency(wanted map[string]placeholder) []string {
	var names, notices []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if wanted[name].isNotice {
			notices = append(notices, name)
		} else {
			names = append(names, name)
		}
	}
	return append(names, notices...)
}

func create(ctx context.Context, docker *client.Client, name string, p placeholder) error {
	options := client.ContainerCreateOptions{
		Name:       name,
		Config:     &container.Config{Image: reservednames.ImageName, Cmd: []string{advice}, Labels: p.labels()},
		HostConfig: &container.HostConfig{NetworkMode: "none", Binds: []string{impossibleMount}},
	}
	_, err := docker.ContainerCreate(ctx, options)
	if err == nil || errdefs.IsConflict(err) {
		return err
	}
	// The error can be of any kind, because a prune can remove the image during the creation.
	if _, lookupErr := docker.ImageInspect(ctx, reservednames.ImageName); !errdefs.IsNotFound(lookupErr) {
		return err
	}
	if err := importImage(ctx, docker); err != nil {
		return fmt.Errorf("import its image: %w", err)
	}
	_, err = docker.ContainerCreate(ctx, options)
	return err
}

// resolveConflict takes a name from a container that Compose has created for the project, and has yet to start. If that has
// run, it stays, and the health of the swarm reports it.
func resolveConflict(ctx context.Context, docker *client.Client, name string, p placeholder) (isForeign bool, _ error) {
	inspected, err := docker.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	matchesOnlyID := err == nil && plainName(inspected.Container.Name) != name
	if errdefs.IsNotFound(err) || matchesOnlyID { // it is being created or removed, and an event follows
		return false, nil
	}
	if err != nil {
		return false, err
	}
	c := inspected.Container
	isPlaceholder := c.Config.Labels[reservednames.ProjectLabel] != ""
	if isPlaceholder {
		return false, nil
	}
	if project := c.Config.Labels[state.ComposeProjectLabel]; project != p.project {
		return project != p.project+claims.OutsideSuffix, nil
	}
	if c.State.Status != container.StateCreated {
		return false, nil
	}
	_, err = docker.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{})
	if err == nil {
		err = create(ctx, docker, name, p)
	}
	if errdefs.IsConflict(err) { // it has started, or another has the name by now
		return false, nil
	}
	return false, err
}

// importImage creates the empty image. An engine may report a failure only in its progress, and the image is then missing.
func importImage(ctx context.Context, docker *client.Client) error {
	const emptyArchiveBytes = 1024
	source := client.ImageImportSource{Source: bytes.NewReader(make([]byte, emptyArchiveBytes)), SourceName: "-"}
	progress, err := docker.ImageImport(ctx, source, reservednames.ImageName, client.ImageImportOptions{})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, progress)
	return errors.Join(err, progress.Close())
}
