package specflags

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/engine/olderengine"
	"skep/internal/state"
	"skep/model"
)

// Draft is a service spec being edited.
type Draft struct {
	console  *output.Console
	control  api.ControlClient
	Spec     *api.ServiceSpec
	process  *skep.ProcessSpec // the unpacked payload, or nil if the task is not a process
	warnings []string          // printed once the manager has accepted the spec
	// Registries is nil if there is no manager to resolve images.
	Registries skep.RegistriesClient
}

// NewDraft returns a draft that edits spec in place. It looks up the objects that flags name through control.
func NewDraft(spec *api.ServiceSpec, console *output.Console, control api.ControlClient) *Draft {
	d := &Draft{console: console, control: control, Spec: spec}
	if spec.Task == nil {
		spec.Task = &api.TaskSpec{}
	}
	if spec.Annotations == nil {
		spec.Annotations = &api.Annotations{}
	}
	var p skep.ProcessSpec
	if g := spec.Task.GetGeneric(); g.GetKind() == model.ProcessKind && g.GetPayload().UnmarshalTo(&p) == nil {
		d.process = &p
	}
	return d
}

func (d *Draft) clone() *Draft {
	return &Draft{console: d.console, control: d.control, Spec: proto.CloneOf(d.Spec), process: proto.CloneOf(d.process)}
}

func (d *Draft) warnf(format string, args ...any) {
	d.warnings = append(d.warnings, fmt.Sprintf(format, args...))
}

// PrintWarnings prints the warnings about the flags and the resulting spec.
func (d *Draft) PrintWarnings(ctx context.Context) {
	d.console.Warn(d.warnings...)
	d.console.Warn(model.ServiceWarnings(d.Spec)...)
	d.console.Warn(state.ScheduleWarnings(d.Spec, time.Now())...)
	d.console.Warn(olderengine.Warnings(ctx, d.control, d.Spec.GetTask())...)
}

// pack stores the process in the spec, with references that make the manager deliver its
// secrets and configs.
func (d *Draft) pack() error {
	if d.process == nil {
		return nil
	}
	payload, err := anypb.New(d.process)
	if err != nil {
		return err
	}
	d.Spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}
	d.Spec.Task.ResourceReferences = nil
	for kind, files := range map[api.ResourceType][]*skep.FileReference{api.ResourceType_SECRET: d.process.Secrets, api.ResourceType_CONFIG: d.process.Configs} {
		for _, file := range files {
			d.Spec.Task.ResourceReferences = append(d.Spec.Task.ResourceReferences, &api.ResourceReference{ResourceId: file.Id, ResourceType: kind})
		}
	}
	slices.SortFunc(d.Spec.Task.ResourceReferences, func(x, y *api.ResourceReference) int { return strings.Compare(x.ResourceId, y.ResourceId) })
	return nil
}

func (d *Draft) container() *api.ContainerSpec        { return d.Spec.Task.GetContainer() }
func (d *Draft) endpoint() *api.EndpointSpec          { return command.OrNew(&d.Spec.Endpoint) }
func (d *Draft) logDriver() *api.Driver               { return command.OrNew(&d.Spec.Task.LogDriver) }
func (d *Draft) placement() *api.Placement            { return command.OrNew(&d.Spec.Task.Placement) }
func (d *Draft) resources() *api.ResourceRequirements { return command.OrNew(&d.Spec.Task.Resources) }
func (d *Draft) limits() *api.Resources               { return command.OrNew(&d.resources().Limits) }
func (d *Draft) reservations() *api.Resources         { return command.OrNew(&d.resources().Reservations) }

var (
	errContainerOnly = errors.New("only supported for containers (--image)")
	errProcessOnly   = errors.New("only supported for native processes (--process)")
	errNoRuntime     = errors.New("requires --image or --process")
)

// onContainer adapts a change that applies to containers only.
func onContainer[T any](change func(*api.ContainerSpec, T) error) func(*Draft, T) error {
	return func(d *Draft, v T) error {
		if d.container() == nil {
			return errContainerOnly
		}
		return change(d.container(), v)
	}
}

// onProcess adapts a change that applies to native processes only.
func onProcess[T any](change func(*skep.ProcessSpec, T) error) func(*Draft, T) error {
	return func(d *Draft, v T) error {
		if d.process == nil {
			return errProcessOnly
		}
		return change(d.process, v)
	}
}

// onEither applies the change that matches the task's runtime.
func onEither[T any](process func(*skep.ProcessSpec, T), container func(*api.ContainerSpec, T)) func(*Draft, T) error {
	return func(d *Draft, v T) error {
		switch {
		case d.process != nil:
			process(d.process, v)
		case d.container() != nil:
			container(d.container(), v)
		default:
			return errNoRuntime
		}
		return nil
	}
}

func (d *Draft) setArgs(args []string) error {
	return onEither(func(p *skep.ProcessSpec, v []string) { p.Args = v }, func(c *api.ContainerSpec, v []string) { c.Args = v })(d, args)
}
