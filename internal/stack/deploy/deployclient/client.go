package deployclient

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/model"
)

// Client runs the steps of a deploy against one swarm.
type Client struct {
	// Conn sends each request once. Retrying repeats a request that the swarm cannot handle yet.
	Conn, Retrying grpc.ClientConnInterface
	// IsRemote reports whether the manager runs on another machine.
	IsRemote func() bool
	// LocalNodeID returns the ID of the node on this machine.
	LocalNodeID func(context.Context) (string, error)
	// ListDeploys returns the deploys of a stack, oldest first.
	ListDeploys func(ctx context.Context, stack string) ([]*skep.StackDeploy, error)
	// Progress receives Docker's output, and a line for each build and each wait.
	Progress io.Writer
	// Upload runs a push, and returns the reference of its image.
	Upload func(context.Context, *shippedclient.Push) (string, error)
	Report Reporter
}

// Reporter receives the warnings and notes of the steps as they arise, because a build can take minutes.
type Reporter interface {
	Warn(texts ...string)
	Note(texts ...string)
	WarnOfFiles(warnings []compose.Warning)
	// Repeats remembers a note for the next deploy, and reports whether the last successful deploy had it too.
	Repeats(subject, text string) bool
}

func (c *Client) control() api.ControlClient { return api.NewControlClient(c.Retrying) }

// services returns the deployed services of a stack.
func (c *Client) services(ctx context.Context, stack string) ([]*api.Service, error) {
	filters := &api.ListServicesRequest_Filters{Labels: stackFilter(stack)}
	listed, err := c.control().ListServices(ctx, &api.ListServicesRequest{Filters: filters})
	return listed.GetServices(), err
}

func stackFilter(stack string) map[string]string { return map[string]string{model.StackLabel: stack} }

func isUnimplemented(err error) bool { return status.Code(err) == codes.Unimplemented }
