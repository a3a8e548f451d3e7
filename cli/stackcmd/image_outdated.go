package stackcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

func newImageOutdatedCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "outdated [STACK…]", Short: "Show which services have a newer image in their registry",
		Long: `Show whether the tag of each service now names another image, which newer tags of
the same form exist, and whether its image has left the registry. It needs no
project files, and changes nothing.

The exit status is 1 if a lookup failed, and otherwise 2 if an image has left its
registry, or has an update. A higher major number, a tag of another form, and an
image that has failed here or was rolled back do not count.`,
		Example: "  swarmctl image outdated\n  swarmctl image outdated -o json shop blog",
		RunE: func(c *cobra.Command, stacks []string) error {
			return command.WithClient(a.Conn, skep.NewImageUpdatesClient, func(client skep.ImageUpdatesClient) error {
				if output.IsTerminal(a.Err) {
					fmt.Fprintln(a.Err, "Asking the registries, for at most two minutes")
				}
				r, err := client.ListImageUpdates(c.Context(), &skep.ListImageUpdatesRequest{Stacks: stacks})
				if err != nil {
					return err
				}
				return printImageUpdates(a.Console, r)
			})
		},
	}
}

func printImageUpdates(c *output.Console, r *skep.ListImageUpdatesResponse) (err error) {
	switch {
	case c.Format == "json":
		err = output.Inspect(c, r, nil)
	case len(r.Services) == 0:
		fmt.Fprintln(c.Err, "No service has an image from a registry.")
	default:
		err = output.PrintTable(c, r.Services, []output.Column[*skep.ImageUpdate]{
			{Title: "SERVICE", Value: (*skep.ImageUpdate).GetService}, {Title: "IMAGE", Value: shortImageOf}, {Title: "UPDATE", Value: describeImageUpdate},
		})
	}
	if err != nil {
		return err
	}
	for _, u := range r.Services {
		if u.Error != "" {
			c.Warn(fmt.Sprintf("service %s: %s", u.Service, u.Error))
		}
		if u.Gone {
			adviseCopy(c, u)
		}
	}
	switch {
	case slices.ContainsFunc(r.Services, func(u *skep.ImageUpdate) bool { return u.Error != "" }):
		return command.Exitf(command.ExitError, "")
	case slices.ContainsFunc(r.Services, func(u *skep.ImageUpdate) bool { return u.Gone || hasNewImage(u) || len(u.NewerTags) > 0 }):
		return command.Exitf(command.ExitChanges, "")
	}
	return nil
}

func hasNewImage(u *skep.ImageUpdate) bool { return u.NewDigest != "" && u.Rejected == nil }

// shortImageOf returns the image without its digest, unless it has no tag.
func shortImageOf(u *skep.ImageUpdate) string {
	name, digest, pinned := strings.Cut(u.Image, "@")
	hasTag := strings.Contains(name[strings.LastIndex(name, "/")+1:], ":")
	if pinned && !hasTag {
		return fmt.Sprintf("%s@%.19s", name, digest)
	}
	return name
}

// describeImageUpdate lists the findings, the worst first.
func describeImageUpdate(u *skep.ImageUpdate) string {
	var findings []string
	add := func(holds bool, finding string) {
		if holds {
			findings = append(findings, finding)
		}
	}
	add(u.Gone, "gone from its registry, so a new machine could not start it")
	add(u.Error != "", "a lookup failed")
	add(hasNewImage(u), "a new image for this tag")
	add(u.Rejected != nil, "the new image for this tag "+describe.Rejection(u.Rejected))
	add(len(u.NewerTags) > 0, strings.Join(u.NewerTags, ", "))
	// An old tag of another scheme can have a higher number, and be no new version.
	add(u.NewMajorTag != "" && u.NextMajorTag == "", u.NewMajorTag+" has a higher major number")
	add(u.NextMajorTag != "", u.NextMajorTag+" and "+u.NewMajorTag+" have higher major numbers")
	add(u.OtherFormTag != "", u.OtherFormTag+" is a higher tag of another form")
	add(u.TagRemoved, "the registry has its image, but no longer this tag")
	add(u.DigestUnknown, "it has no digest, so this tag may have a new image")
	add(u.TagsCut, "there are too many tags to read them all")
	add(len(findings) == 0, "up to date")
	return strings.Join(findings, "; ")
}

// adviseCopy prints the command that ships the image of a service. The swarm keeps a shipped image only while it is used.
func adviseCopy(c *output.Console, u *skep.ImageUpdate) {
	place := "a machine whose Docker has the image"
	if u.LastNode != "" {
		place = escape.Line(u.LastNode)
	}
	push := "swarmctl image push "
	if u.Stack != "" {
		push += "--stack " + escape.Argument(u.Stack) + " "
	}
	fmt.Fprintf(c.Err, "To keep a copy of the image of %s in the swarm and its backups, run this on %s. It restarts the service.\n",
		escape.Line(u.Service), place)
	fmt.Fprintf(c.Err, "  image=$(%s%s) && swarmctl service update %s --image \"$image\"\n", push, escape.Argument(u.Image), escape.Argument(u.Service))
	if u.Stack != "" {
		fmt.Fprintln(c.Err, "Then run 'swarmctl up' for its project, so that a rollback returns to the copy.")
	}
}
