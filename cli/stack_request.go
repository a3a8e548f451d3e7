package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/deploy"
	"skep/internal/stack/imagechoice"
	"skep/internal/state"
)

// stackFlags are the flags that stack plan and stack deploy share.
type stackFlags struct {
	loadFlags
	deploys                                  bool // the command is deploy
	resolveImage                             string
	prune, preserveScale, sendLogin, showEnv bool
	build                                    bool
	showsPlan                                bool // the command is plan
	// Only up and plan set these.
	keepTags, onlyMissing, recreate bool
	node                            string
	// prepares is set together with deploys for up --prepare, which stops before the deploy.
	prepares bool
	// meansToCreate is set for a command whose purpose is a new project, such as proxy init.
	meansToCreate bool
	// idle deploys the one selected service without replicas, for run.
	idle bool
}

// worksBesideCompose reports whether the command goes on if Compose still runs the project.
func (f *stackFlags) worksBesideCompose() bool { return f.showsPlan || f.prepares }

func (f *stackFlags) register(c *cobra.Command) {
	f.loadFlags.register(c)
	set := c.Flags()
	set.BoolVar(&f.build, "build", false, "With --compose, also build the services that name an image; a plan then builds and compares")
	set.BoolVar(&f.prune, "prune", false, "Remove services that are no longer in the files")
	set.StringArrayVar(&f.acceptedLosses, "accept-loss", nil, "With --compose, accept the loss that the plan calls `NAME`")
	set.StringArrayVar(&f.send, "send", nil, "With --compose, send the files of the read-only mount `PATH` from now on")
	set.BoolVar(&f.preserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.StringVar(&f.resolveImage, "resolve-image", resolveAlways,
		"`WHEN` to query the registry for image digests: always, required (always, or fail), changed or never")
	set.BoolVar(&f.sendLogin, "with-registry-auth", false, "Send your 'docker login' credentials for the images' registries to the nodes")
	set.BoolVar(&f.showEnv, "show-env", false, "Show the values of environment variables in the plan")
}

// stackRequest is a stack that is ready to be sent to a manager.
type stackRequest struct {
	*compose.Stack
	// newExposures describes the isolation that deploying it would be the first to give up.
	newExposures []objectNote
	notes        noteMemory

	flags   stackFlags
	control api.ControlClient
	conn    *connection
	facts   *swarmFacts
	// requestedNode is that of facts.
	requestedNode string
	// images has the choice for each service that is not built.
	images []imagechoice.Choice
	// uncheckedTags lists the images whose lookup failed.
	uncheckedTags []string
	// built holds the names of the services whose images a deploy builds.
	built map[string]bool
	// keptBuilds is true for those of them that get an existing image instead, because they move from Compose.
	keptBuilds map[string]bool
	// hasBuilt is set once this command has run a build.
	hasBuilt bool
	// buildVariables are those of skep.DeployOptions.
	buildVariables []string

	// rollback is set if the stack comes from the history: from the revision in restores, if that is not 0.
	rollback bool
	restores uint64
	// keptSecrets names the secrets that have changed since that revision.
	keptSecrets []string
	// oneShots names services that must not run again, although no other waits for them.
	oneShots []string
}

// planStack reads a stack's files and has a manager validate and plan them.
func (a *app) planStack(c *cobra.Command, args []string, flags stackFlags) (*stackRequest, *skep.StackPlan, error) {
	ctx := c.Context()
	choices := []string{resolveAlways, resolveRequired, resolveChanged, resolveNever}
	if !slices.Contains(choices, flags.resolveImage) {
		return nil, nil, usageError(c, fmt.Errorf("invalid --resolve-image %q: choose %s", flags.resolveImage, oneOf(choices)))
	}
	r, err := a.openStack(c, args, flags)
	if err == nil && flags.idle {
		err = r.makeIdle()
	}
	if err != nil {
		return nil, nil, err
	}
	if err := a.conn.requireRelease(ctx); err != nil {
		return nil, nil, err
	}
	r.conn = a.conn
	deployed, err := r.facts.specs()
	if err != nil {
		return nil, nil, err
	}
	if flags.recreate {
		r.markRecreation(deployed)
	}
	if err := a.chooseMissingBuilds(ctx, r, deployed); err != nil {
		return nil, nil, err
	}
	buildLosses, err := a.checkBuildVariables(r)
	if err != nil {
		return nil, nil, err
	}
	if len(buildLosses) > 0 && flags.deploys {
		return nil, nil, a.refuseLosses(&skep.StackPlan{Stack: r.Name, Losses: buildLosses})
	}
	if err := a.prepareImages(ctx, r, deployed); err != nil {
		return nil, nil, err
	}
	plan, err := a.planAndExplainDelay(ctx, r)
	if (flags.deploys || flags.showsPlan) && r.pinReplacedTags(plan) {
		plan, err = r.plan(ctx)
	}
	if flags.worksBesideCompose() && plan.GetComposeMustStop() != "" {
		err = nil // the caller reports the problems
	} else if len(plan.GetProblems()) > 0 {
		a.printFurtherObstacles(plan)
	}
	if err == nil && len(buildLosses) > 0 {
		plan.Losses, plan.Changed = append(plan.Losses, buildLosses...), new(true)
	}
	if err == nil {
		a.explainBareTags(r)
		a.noteUnpinnedImages(r, plan)
	}
	return r, plan, err
}

// plan has a manager validate and plan the stack. A plan with problems comes with an error.
func (r *stackRequest) plan(ctx context.Context) (*skep.StackPlan, error) {
	plan, err := sendStack(ctx, skep.StacksClient.Plan, r, r.options())
	if err != nil || len(plan.Problems) == 0 {
		return plan, err
	}
	return plan, fmt.Errorf("%s\nNothing was changed", r.describeProblems(plan.Problems))
}

func (r *stackRequest) options() *skep.StackOptions {
	return &skep.StackOptions{
		Name: r.Name, PreserveScale: r.flags.preserveScale, ShowEnv: r.flags.showEnv,
		Prune: r.flags.prune, Handover: true, Rollback: r.rollback, AcceptedLosses: r.flags.acceptedLosses,
		InactiveServices: r.Inactive, NodeId: r.requestedNode,
	}
}

// sourcedPart is an object of a stack and the place that declares it.
type sourcedPart struct {
	part       *skep.StackPart
	kind, name string
	source     compose.Position
}

func (r *stackRequest) parts() []sourcedPart {
	var parts []sourcedPart
	add := func(kind string, spec annotatedSpec, source compose.Position, part *skep.StackPart) {
		parts = append(parts, sourcedPart{part, kind, spec.GetAnnotations().GetName(), source})
	}
	for _, n := range r.Networks {
		add("network", n.Spec, n.Source, &skep.StackPart{Part: &skep.StackPart_Network{Network: n.Spec}})
	}
	for _, s := range r.Secrets {
		add("secret", s.Spec, s.Source, &skep.StackPart{Part: &skep.StackPart_Secret{Secret: s.Spec}})
	}
	for _, c := range r.Configs {
		add("config", c.Spec, c.Source, &skep.StackPart{Part: &skep.StackPart_Config{Config: c.Spec}})
	}
	stages, awaited := r.stages(), r.awaitedToComplete()
	for _, s := range r.Services {
		name := s.Spec.Annotations.Name
		service := &skep.StackService{Spec: s.Spec, Stage: stages[name], AwaitedToComplete: awaited[name]}
		service.EmptyFolders, service.FolderLayouts = s.EmptyFolders, s.FolderLayouts
		service.Mounts = s.Mounts
		service.KeptImage = r.keptImageOf(name)
		service.CreatablePaths = s.CreatablePaths
		service.ContainerName = s.ContainerName
		service.HostSettingsComplete = s.HostSettingsComplete
		service.UpdateOrderUnset = s.UpdateOrderUnset
		service.EndpointModeSet = s.EndpointModeSet
		service.Restart = s.Restart
		service.UnpublishedTargets = s.UnpublishedTargets
		service.LoopbackPorts = state.FormatLoopbackPorts(s.Loopback)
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
		for _, d := range s.DependsOn {
			dependency := &skep.StackDependency{Service: d.Service, Condition: string(d.Condition), Optional: d.Optional}
			service.DependsOn = append(service.DependsOn, dependency)
		}
		add("service", s.Spec, s.Source, &skep.StackPart{Part: &skep.StackPart_Service{Service: service}})
	}
	return parts
}

// files returns what a run of the deploy needs of the stack.
func (r *stackRequest) files() deploy.Files {
	files := deploy.Files{Options: r.options()}
	for _, p := range r.parts() {
		if service := p.part.GetService(); service != nil {
			files.Services = append(files.Services, service)
		}
	}
	return files
}

// source returns where the files declare an object.
func (r *stackRequest) source(kind, name string) compose.Position {
	if r.rollback {
		return compose.Position{File: r.rollbackTarget()}
	}
	for _, p := range r.parts() {
		if p.kind == kind && p.name == name {
			return p.source
		}
	}
	for _, e := range r.External {
		if string(e.Kind) == kind && e.Name == name {
			return e.Source
		}
	}
	return compose.Position{File: r.Services[0].Source.File}
}

// stages returns the length of each service's longest chain of dependencies.
func (r *stackRequest) stages() map[string]uint32 {
	stages, dependencies := map[string]uint32{}, map[string][]compose.Dependency{}
	for _, s := range r.Services {
		dependencies[s.Spec.Annotations.Name] = s.DependsOn
	}
	var visit func(name string) uint32
	visit = func(name string) uint32 {
		unvisited := dependencies[name]
		delete(dependencies, name)
		for _, d := range unvisited {
			stages[name] = max(visit(d.Service)+1, stages[name])
		}
		return stages[name]
	}
	for _, s := range r.Services {
		visit(s.Spec.Annotations.Name)
	}
	return stages
}

func (r *stackRequest) awaitedToComplete() map[string]bool {
	awaited := map[string]bool{}
	for _, name := range r.oneShots {
		awaited[name] = true
	}
	for _, s := range r.Services {
		for _, d := range s.DependsOn {
			awaited[d.Service] = awaited[d.Service] || d.Condition == compose.Completed
		}
	}
	return awaited
}

// sendStack streams a stack to one of the methods of the Stacks service.
func sendStack[Response any](ctx context.Context,
	open func(skep.StacksClient, context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[skep.StackPart, Response], error),
	r *stackRequest, options *skep.StackOptions,
) (*Response, error) {
	conn, err := r.conn.dial()
	if err != nil {
		return nil, err
	}
	response, err := streamStack(ctx, skep.NewStacksClient(conn), open, r, options)
	if isUnimplemented(err) {
		return nil, fmt.Errorf("%w\nWhile a Docker manager leads, you can also use 'docker stack deploy'", err)
	}
	return response, err
}

// streamStack streams a stack to a method of client.
func streamStack[Client, Response any](ctx context.Context, client Client,
	open func(Client, context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[skep.StackPart, Response], error),
	r *stackRequest, options *skep.StackOptions,
) (*Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(client, ctx)
	if err == nil {
		err = stream.Send(&skep.StackPart{Part: &skep.StackPart_Options{Options: options}})
	}
	for _, p := range r.parts() {
		if err == nil {
			err = stream.Send(p.part)
		}
	}
	var response *Response
	if err == nil || errors.Is(err, io.EOF) { // the manager has responded early
		response, err = stream.CloseAndRecv()
	}
	return response, err
}
