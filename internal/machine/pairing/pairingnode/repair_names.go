package pairingnode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

// An engine that is in no swarm registers the DNS names and aliases of a container again when that is renamed.

// renamedSuffix ends the name of a container between its two renames. It is fixed, so that any swarmd can finish them.
const renamedSuffix = ".skep-renamed"

// restoreNames gives the containers that have renamedSuffix their own names back. If register is set, it also renames
// each container with DNS names and back. It returns what the operator has to do.
func restoreNames(ctx context.Context, e *localengine.Engine, register bool) []string {
	listing, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	containers, err := e.Docker(listing).ContainerList(listing, client.ContainerListOptions{All: true})
	if err != nil {
		return []string{"the containers may not resolve each other's names until you restart them: " + err.Error()}
	}
	advice := make([]string, len(containers.Items))
	var renaming sync.WaitGroup
	for i, c := range containers.Items {
		if strings.HasSuffix(localengine.NameOf(c), renamedSuffix) || register && hasDNSNames(c) {
			renaming.Go(func() { advice[i] = renameAndBack(ctx, e, c) })
		}
	}
	renaming.Wait()
	return slices.DeleteFunc(advice, func(text string) bool { return text == "" })
}

// hasDNSNames reports whether c is no task, and runs on a network that a user has created.
func hasDNSNames(c container.Summary) bool {
	runs := c.State == container.StateRunning || c.State == container.StatePaused
	if !runs || c.NetworkSettings == nil || localengine.IsTask(c.Labels, c.Names...) {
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
func renameAndBack(ctx context.Context, e *localengine.Engine, c container.Summary) string {
	name, isHalfDone := strings.CutSuffix(localengine.NameOf(c), renamedSuffix)
	if !isHalfDone {
		if err := rename(ctx, e, c.ID, name+renamedSuffix); err != nil {
			return fmt.Sprintf("no container resolves the name of %s; run 'docker restart %s': %v", name, name, err)
		}
	}
	if err := rename(ctx, e, c.ID, name); err != nil {
		return fmt.Sprintf("container %s has another name; run 'docker rename %s %s && docker restart %s': %v",
			name, name+renamedSuffix, name, name, err)
	}
	return ""
}

// rename ignores a container that was removed.
func rename(ctx context.Context, e *localengine.Engine, id, name string) error {
	ctx, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	_, err := e.Docker(ctx).ContainerRename(ctx, id, client.ContainerRenameOptions{NewName: name})
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
