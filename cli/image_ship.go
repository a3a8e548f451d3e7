package cli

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
	"skep/internal/images/shipped/shippedclient"
)

func newImagePushCommand(a *app) *cobra.Command {
	var stack string
	c := &cobra.Command{
		Use: "push IMAGE", Short: "Ship a local image to the managers", Args: arguments(1, 1),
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
			return withClient(a.conn, skep.NewImagesClient, func(client skep.ImagesClient) error {
				push.Client = client
				shipped, err := a.push(c.Context(), push)
				deniedWithoutStack := stack == "" && status.Code(err) == codes.PermissionDenied
				switch {
				case deniedWithoutStack && a.conn.hasDeployRole(c.Context()):
					return errors.New("the deploy role ships images only for its stacks: add --stack")
				case err != nil:
					return err
				case a.format == "json":
					return inspect(a.console, &skep.CommitImageResponse{Reference: shipped}, nil)
				}
				fmt.Fprintln(a.Out, shipped)
				return nil
			})
		},
	}
	c.Flags().StringVar(&stack, "stack", "", "The `STACK` that owns the image; the deploy role needs it")
	return c
}

// push ships an image and shows the progress.
func (a *app) push(ctx context.Context, push *shippedclient.Push) (string, error) {
	const steps = 100
	progress := newTransferReporter(a.Err, push.Name)
	summary, shown := "the swarm has all of its layers", -1
	push.Compress = a.conn.isRemote()
	push.Progress = func(layers int, done, all int64) {
		if percent := int(done * steps / all); percent != shown {
			shown, summary = percent, fmt.Sprintf("uploaded %s, %s", plural(layers, "layer", "layers"), bytesText(all))
			progress.report(step{done: percent, all: steps, text: fmt.Sprintf("uploading %s of %s", bytesText(done), bytesText(all))})
		}
	}
	shipped, err := push.Run(ctx)
	progress.end()
	if err != nil {
		return "", err
	}
	fmt.Fprintf(a.Err, "Shipped %s: %s\n", push.Name, summary)
	return shipped, nil
}

// listedImage gives an image the ID that a listing needs.
type listedImage struct{ *skep.ImageSummary }

func (i listedImage) GetId() string { return i.Reference }

func newImageListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := filters[listedImage]{"stack": {match: func(i listedImage, v string) bool { return i.Stack == v }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the images that the managers hold", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return withClient(a.conn, skep.NewImagesClient, func(client skep.ImagesClient) error {
				r, err := client.ListImages(c.Context(), &skep.ListImagesRequest{})
				if err != nil {
					return err
				}
				var images []listedImage
				for _, i := range r.Images {
					images = append(images, listedImage{i})
				}
				return list(a.console, options, images, listing[listedImage]{filters: supported, columns: []column[listedImage]{
					{"IMAGE", func(i listedImage) string {
						if repository, digest, _ := strings.Cut(i.Reference, "@"); !options.noTrunc {
							return fmt.Sprintf("%s@%.19s", repository, digest)
						}
						return i.Reference
					}},
					{"PLATFORMS", func(i listedImage) string { return strings.Join(i.Platforms, ",") }},
					{"SIZE", func(i listedImage) string { return bytesText(int64(i.SizeBytes)) }},
					{"COPIES", func(i listedImage) string { return fmt.Sprintf("%d/%d", i.Copies, r.Managers) }},
					{"SHIPPED", func(i listedImage) string { return age(time.Now(), i.CreatedAt) }},
					{"USED BY", func(i listedImage) string { return strings.Join(i.UsedBy, ", ") }},
				}})
			})
		},
	}
	addListFlags(c, &options, supported)
	return c
}
