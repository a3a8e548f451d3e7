package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"skep/api/skep"
)

func newImageCommand(a *app) *cobra.Command {
	return commandGroup("image", "Ship images, look for updates, and prune the nodes",
		newImagePushCommand(a), newImageListCommand(a), newImageOutdatedCommand(a), newImagePruneCommand(a))
}

func newImagePruneCommand(a *app) *cobra.Command {
	var node string
	request := &skep.PruneImagesRequest{}
	c := &cobra.Command{
		Use: "prune", Short: "Remove the images that tasks no longer need", Args: arguments(0, 0),
		Long: `Remove from paired nodes the images that tasks no longer need, and list them.

An image goes only if it came from a registry, a task first used it on that node
more than a day ago, and no container, service, rollback or stack revision needs
it. Volumes are never touched. If no image can be removed, the command says why each
is kept, and how to free the space. The exit status is 1 if a node or an image failed.`,
		Example: "  swarmctl image prune --dry-run\n  swarmctl image prune --node web1\n" +
			"  swarmctl cluster update --image-prune    # prune automatically",
		RunE: func(c *cobra.Command, _ []string) error {
			conn, err := a.conn.dial()
			if err != nil {
				return err
			}
			if c.Flags().Changed("node") {
				control, err := a.conn.control()
				if err != nil {
					return err
				}
				found, err := nodeFinder(control).find(c.Context(), node)
				if err != nil {
					return err
				}
				request.NodeId = found.GetId()
			}
			r, err := skep.NewEngineDisksClient(conn).PruneImages(c.Context(), request)
			if err != nil {
				return err
			}
			return a.printPrune(r, request.DryRun)
		},
	}
	c.Flags().StringVar(&node, "node", "", "Prune only this `NODE`")
	c.Flags().BoolVar(&request.DryRun, "dry-run", false, "List the images without removing them")
	return c
}

func (c *console) printPrune(r *skep.PruneImagesResponse, dryRun bool) (err error) {
	type row struct {
		*skep.PrunedImage
		node string
	}
	var images []row
	var warnings, failures []string
	for _, n := range r.GetNodes() {
		for _, warning := range n.GetWarnings() {
			warnings = append(warnings, fmt.Sprintf("node %s: %s", n.GetHostname(), warning))
		}
		if n.GetError() != "" {
			failures = append(failures, fmt.Sprintf("node %s was not pruned: %s", n.GetHostname(), n.GetError()))
		}
		for _, i := range n.GetImages() {
			if i.GetError() == "" {
				images = append(images, row{i, n.GetHostname()})
			} else {
				failures = append(failures,
					fmt.Sprintf("node %s kept %s: %s", n.GetHostname(), i.GetName(), i.GetError()))
			}
		}
	}
	switch {
	case c.format == "json":
		err = inspect(c, r, nil)
	case len(images) > 0:
		err = rows(c, images, []column[row]{
			{"NODE", func(i row) string { return i.node }},
			{"IMAGE", row.GetName},
			{"SIZE", func(i row) string { return bytesText(int64(i.GetSizeBytes())) }},
		})
		if dryRun {
			fmt.Fprintln(c.Err, "Dry run: nothing was removed.")
		}
	case len(failures) == 0:
		printKeptImages(c.Err, r.GetNodes())
	}
	for _, name := range r.GetUnpaired() {
		c.warn("skipped node " + name + ": its Docker Engine is not paired with a swarmd")
	}
	c.warn(append(warnings, failures...)...)
	if err == nil && len(failures) > 0 {
		return exitf(ExitError, "")
	}
	return err
}
