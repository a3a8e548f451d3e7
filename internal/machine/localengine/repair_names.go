package localengine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// An engine that is in no swarm registers the DNS names and aliases of a container again when that is renamed.

// renamedSuffix ends the name of a container between its two renames. It is fixed, so that any swarmd can finish them.
const renamedSuffix = ".skep-renamed"

// restoreNames gives the containers that have renamedSuffix their own names back. If register is set, it also renames
// each container with DNS names and back. It returns what the operator has to do.
func (e *Engine) restoreNames(ctx context.Context, register bool) []string {
	listing, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	containers, err := e.Docker(listing).ContainerList(listing, client.ContainerListOptions{All: true})
	if err != nil {
		return []string{"the containers may not resolve each other's names until you restart them: " + err.Error()}
	}
	advice := make([]string, len(containers.Items))
	var renaming sync.WaitGroup
	for i, c := range containers.Items {
		if strings.HasSuffix(nameOf(c), renamedSuffix) || register && hasDNSNames(c) {
			renaming.Go(func() { advice[i] = e.renameAndBack(ctx, c) })
		}
	}
	renaming.Wait()
	return slices.DeleteFunc(advice, func(text string) bool { return text == "" })
}

// hasDNSNames reports whether c is no task, and runs on a network that a user has created.
func hasDNSNames(c container.Summary) bool {
	runs := c.State == container.StateRunning || c.State == container.StatePaused
	if !runs || c.NetworkSettings == nil || IsTask(c.Labels, c.Names...) {
		return false
	}
	for name := range c.NetworkSettings.Networks {
		if container.NetworkMode(name).IsUserDefined() {
			return true
		}
	}
	return false
}

// renameAndBack returns what the operator has to do, or "".
func (e *Engine) renameAndBack(ctx context.Context, c container.Summary) string {
	name, isHalfDone := strings.CutSuffix(nameOf(c), renamedSuffix)
	if !isHalfDone {
		if err := e.rename(ctx, c.ID, name+renamedSuffix); err != nil {
			return fmt.Sprintf("no container resolves the name of %s; run 'docker restart %s': %v", name, name, err)
		}
	}
	if err := e.rename(ctx, c.ID, name); err != nil {
		return fmt.Sprintf("container %s has another name; run 'docker rename %s %s && docker restart %s': %v",
			name, name+renamedSuffix, name, name, err)
	}
	return ""
}

// rename ignores a container that was removed.
func (e *Engine) rename(ctx context.Context, id, name string) error {
	ctx, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	_, err := e.Docker(ctx).ContainerRename(ctx, id, client.ContainerRenameOptions{NewName: name})
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
