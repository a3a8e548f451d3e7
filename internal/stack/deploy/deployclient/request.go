package deployclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy"
	"skep/internal/state"
)

// Request is a stack in the form that a manager receives. It never changes, so it can be sent again.
type Request struct {
	stack   *compose.Stack
	options *skep.StackOptions
	// oneShots names services that must not run again, although no other waits for them.
	oneShots []string
	// keptImages has what the leader needs to keep the image of a service, by name.
	keptImages map[string]*skep.KeptImage
	// renewal is that of the named services.
	renewal string
	// buildVariables are those of skep.DeployOptions.
	buildVariables []string
	restores       uint64
}

// request returns the services of s with the images that they have now.
func (s *Selection) request() *Request {
	options := &skep.StackOptions{
		Name: s.Name, Handover: true, InactiveServices: s.Inactive,
		Prune: s.scope.Prune, PreserveScale: s.scope.PreserveScale, ShowEnv: s.scope.ShowEnv,
		AcceptedLosses: s.options.AcceptedLosses, NodeId: s.options.NodeID,
	}
	return &Request{stack: s.Stack, options: options, oneShots: s.OneShots, renewal: s.renewal}
}

// Request returns what a manager receives of r.
func (r *Resolved) Request() *Request {
	request := r.request()
	request.buildVariables = r.variables.stored
	request.keptImages = map[string]*skep.KeptImage{}
	for _, c := range r.choices {
		request.keptImages[c.Service] = c.Kept
	}
	return request
}

// Name returns that of the stack.
func (r *Request) Name() string { return r.stack.Name }

// Restores returns the revision to which a rollback returns, or 0.
func (r *Request) Restores() uint64 { return r.restores }

// Options returns a copy of the options, to which the caller can add.
func (r *Request) Options() *skep.StackOptions { return proto.CloneOf(r.options) }

// Files returns what a run of the deploy needs of the stack.
func (r *Request) Files() deploy.Files {
	return deploy.Files{Options: r.Options(), Services: r.services()}
}

func (r *Request) parts() (parts []*skep.StackPart) {
	for _, n := range r.stack.Networks {
		parts = append(parts, &skep.StackPart{Part: &skep.StackPart_Network{Network: n.Spec}})
	}
	for _, s := range r.stack.Secrets {
		parts = append(parts, &skep.StackPart{Part: &skep.StackPart_Secret{Secret: s.Spec}})
	}
	for _, c := range r.stack.Configs {
		parts = append(parts, &skep.StackPart{Part: &skep.StackPart_Config{Config: c.Spec}})
	}
	for _, s := range r.services() {
		parts = append(parts, &skep.StackPart{Part: &skep.StackPart_Service{Service: s}})
	}
	return parts
}

func (r *Request) services() (services []*skep.StackService) {
	stages := stagesOf(r.stack.Services)
	awaited := awaitedToComplete(r.stack.Services)
	for _, name := range r.oneShots {
		awaited[name] = true
	}
	for _, s := range r.stack.Services {
		service := wireService(s)
		service.Stage = stages[nameOf(s)]
		service.AwaitedToComplete = awaited[nameOf(s)]
		service.KeptImage = r.keptImages[nameOf(s)]
		service.Buildable = slices.ContainsFunc(r.stack.Services, func(other compose.Service) bool {
			return other.Buildable && other.Spec.Task.GetContainer().GetImage() == s.Spec.Task.GetContainer().GetImage()
		})
		if isNamed(r.stack, s) {
			service.Renewal = r.renewal
		}
		services = append(services, service)
	}
	return services
}

// wireLimits says explicitly that a project's service has no limits. An empty field would keep the deployed ones.
// The spec of a revision has its limits already, and keeps them.
func wireLimits(s compose.Service) string {
	text := s.Limits.String()
	if text == "" && state.IsProject(s.Spec) && !state.HasLimits(s.Spec.GetTask()) {
		return "{}"
	}
	return text
}

// wireService returns what the files say about one service.
func wireService(s compose.Service) *skep.StackService {
	service := &skep.StackService{
		Spec:                 s.Spec,
		DependsOn:            wireDependencies(s),
		EmptyFolders:         s.EmptyFolders,
		FolderLayouts:        s.FolderLayouts,
		MovedFolders:         s.MovedFolders,
		Mounts:               s.Mounts,
		CreatablePaths:       s.CreatablePaths,
		ContainerName:        s.ContainerName,
		HostSettingsComplete: s.HostSettingsComplete,
		Limits:               wireLimits(s),
		UpdateOrderUnset:     s.UpdateOrderUnset,
		EndpointModeSet:      s.EndpointModeSet,
		PortModes:            s.PortModes,
		UnpublishedTargets:   s.UnpublishedTargets,
		LoopbackPorts:        state.FormatLoopbackPorts(s.Loopback),
		Restart:              s.Restart,
	}
	for _, p := range s.LocalPaths {
		if p.Missing {
			service.CreatedFolders = append(service.CreatedFolders, p.Path)
		}
	}
	for _, v := range s.Unset {
		service.UnsetVariables = append(service.UnsetVariables, &skep.UnsetVariable{Name: v.Name, Field: v.Field})
	}
	if !s.FilesChangedAt.IsZero() {
		service.FilesChangedAt = timestamppb.New(s.FilesChangedAt)
	}
	return service
}

// Send streams a request to the method open of a gRPC client, beginning with options.
func Send[Service, Response any](ctx context.Context, service Service,
	open func(Service, context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[skep.StackPart, Response], error),
	r *Request, options *skep.StackOptions,
) (*Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(service, ctx)
	if err != nil {
		return nil, err
	}
	first := &skep.StackPart{Part: &skep.StackPart_Options{Options: options}}
	for _, part := range slices.Insert(r.parts(), 0, first) {
		err := stream.Send(part)
		if errors.Is(err, io.EOF) { // the manager has responded early
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return stream.CloseAndRecv()
}

// adviseDocker adds a way out to the error of a leader that lacks the Stacks service.
func adviseDocker(err error) error {
	if isUnimplemented(err) {
		return fmt.Errorf("%w\nWhile a Docker manager leads, you can also use 'docker stack deploy'", err)
	}
	return err
}
