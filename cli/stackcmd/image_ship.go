package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/images/shipped/shippedclient"
)

func newImagePushCommand(a *command.App) *cobra.Command {
	var stack string
	c := &cobra.Command{
		Use: "push IMAGE", Short: "Ship a local image to the managers", Args: command.Arguments(1, 1),
		Long: `Upload the layers that the swarm lacks of an image in your Docker, and print the
reference by which services use it. The swarm keeps an unused image for a day.`,
		Example: "  swarmctl image push myapp:latest\n  swarmctl image push --stack shop myapp:latest",
		RunE: func(c *cobra.Command, args []string) error {
			image, err := shippedclient.Inspect(c.Context(), args[0])
			if err != nil {
				return err
			}
			push := &shippedclient.Push{Stack: stack, Name: "image", Images: []*shippedclient.Image{image}}
			parsed, _ := reference.ParseAnyReference(args[0])
			if name, named := parsed.(reference.Named); named { // an ID has no name
				push.Name = path.Base(name.Name())
			}
			return command.WithClient(a.Conn, skep.NewImagesClient, func(client skep.ImagesClient) error {
				push.Client = client
				shipped, err := uploadImages(c.Context(), a, push)
				deniedWithoutStack := stack == "" && status.Code(err) == codes.PermissionDenied
				switch {
				case deniedWithoutStack && a.Conn.HasDeployRole(c.Context()):
					return errors.New("the deploy role ships images only for its stacks: add --stack")
				case err != nil:
					return err
				case a.Format == "json":
					return output.Inspect(a.Console, &skep.CommitImageResponse{Reference: shipped}, nil)
				}
				fmt.Fprintln(a.Out, shipped)
				return nil
			})
		},
	}
	c.Flags().StringVar(&stack, "stack", "", "The `STACK` that owns the image; the deploy role needs it")
	return c
}

// uploadImages ships an image and shows the progress.
func uploadImages(ctx context.Context, a *command.App, push *shippedclient.Push) (string, error) {
	const steps = 100
	progress := output.NewTransferReporter(a.Err, push.Name)
	summary, shown := "the swarm has all of its layers", -1
	push.Compress = a.Conn.IsRemote()
	push.Progress = func(layers int, done, all int64) {
		if percent := int(done * steps / all); percent != shown {
			shown, summary = percent, fmt.Sprintf("uploaded %s, %s", output.Plural(layers, "layer", "layers"), output.BytesText(all))
			progress.Report(output.Step{Done: percent, All: steps, Text: fmt.Sprintf("uploading %s of %s", output.BytesText(done), output.BytesText(all))})
		}
	}
	shipped, err := push.Run(ctx)
	progress.End()
	if err != nil {
		return "", err
	}
	fmt.Fprintf(a.Err, "Shipped %s: %s\n", push.Name, summary)
	return shipped, nil
}

// listedImage gives an image the ID that a listing needs.
type listedImage struct{ *skep.ImageSummary }

func (i listedImage) GetId() string { return i.Reference }

func newImageListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.Filters[listedImage]{"stack": {Match: func(i listedImage, v string) bool { return i.Stack == v }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the images that the managers hold", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(a.Conn, skep.NewImagesClient, func(client skep.ImagesClient) error {
				r, err := client.ListImages(c.Context(), &skep.ListImagesRequest{})
				if err != nil {
					return err
				}
				var images []listedImage
				for _, i := range r.Images {
					images = append(images, listedImage{i})
				}
				return output.List(a.Console, options, images, output.Listing[listedImage]{Filters: supported, Columns: []output.Column[listedImage]{
					{Title: "IMAGE", Value: func(i listedImage) string {
						if repository, digest, _ := strings.Cut(i.Reference, "@"); !options.NoTrunc {
							return fmt.Sprintf("%s@%.19s", repository, digest)
						}
						return i.Reference
					}},
					{Title: "PLATFORMS", Value: func(i listedImage) string { return strings.Join(i.Platforms, ",") }},
					{Title: "SIZE", Value: func(i listedImage) string { return output.BytesText(int64(i.SizeBytes)) }},
					{Title: "COPIES", Value: func(i listedImage) string { return fmt.Sprintf("%d/%d", i.Copies, r.Managers) }},
					{Title: "SHIPPED", Value: func(i listedImage) string { return output.Age(time.Now(), i.CreatedAt) }},
					{Title: "USED BY", Value: func(i listedImage) string { return strings.Join(i.UsedBy, ", ") }},
				}})
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}
