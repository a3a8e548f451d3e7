package stackcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

// NewImageCommand returns "swarmctl image" and its subcommands.
func NewImageCommand(a *command.App) *cobra.Command {
	return command.NewGroup("image", "Ship images, look for updates, and prune the nodes",
		newImagePushCommand(a), newImageListCommand(a), newImageOutdatedCommand(a), newImagePruneCommand(a))
}

func newImagePruneCommand(a *command.App) *cobra.Command {
	var node string
	request := &skep.PruneImagesRequest{}
	c := &cobra.Command{
		Use: "prune", Short: "Remove the images that tasks no longer need", Args: command.Arguments(0, 0),
		Long: `Remove from paired nodes the images that tasks no longer need, and list them.

An image goes only if it came from a registry, a task first used it on that node
more than a day ago, and no container, service, rollback or stack revision needs
it. Volumes are never touched. If no image can be removed, the command says why each
is kept, and how to free the space. The exit status is 1 if a node or an image failed.`,
		Example: "  swarmctl image prune --dry-run\n  swarmctl image prune --node web1\n" +
			"  swarmctl cluster update --image-prune    # prune automatically",
		RunE: func(c *cobra.Command, _ []string) error {
			conn, err := a.Conn.Dial()
			if err != nil {
				return err
			}
			if c.Flags().Changed("node") {
				control, err := a.Conn.Control()
				if err != nil {
					return err
				}
				found, err := command.NodeFinder(control).Find(c.Context(), node)
				if err != nil {
					return err
				}
				request.NodeId = found.GetId()
			}
			r, err := skep.NewEngineDisksClient(conn).PruneImages(c.Context(), request)
			if err != nil {
				return err
			}
			return printPrune(a.Console, r, request.DryRun)
		},
	}
	c.Flags().StringVar(&node, "node", "", "Prune only this `NODE`")
	c.Flags().BoolVar(&request.DryRun, "dry-run", false, "List the images without removing them")
	return c
}

func printPrune(c *output.Console, r *skep.PruneImagesResponse, dryRun bool) (err error) {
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
	case c.Format == "json":
		err = output.Inspect(c, r, nil)
	case len(images) > 0:
		err = output.PrintTable(c, images, []output.Column[row]{
			{Title: "NODE", Value: func(i row) string { return i.node }},
			{Title: "IMAGE", Value: row.GetName},
			{Title: "SIZE", Value: func(i row) string { return output.BytesText(int64(i.GetSizeBytes())) }},
		})
		if dryRun {
			fmt.Fprintln(c.Err, "Dry run: nothing was removed.")
		}
	case len(failures) == 0:
		printKeptImages(c.Err, r.GetNodes())
	}
	for _, name := range r.GetUnpaired() {
		c.Warn("skipped node " + name + ": its Docker Engine is not paired with a swarmd")
	}
	c.Warn(append(warnings, failures...)...)
	if err == nil && len(failures) > 0 {
		return command.Exitf(command.ExitError, "")
	}
	return err
}
