package deploy

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/model"
)

// Observed is a service as a deploy finds it.
type Observed struct {
	Service *api.Service
	Status  *skep.ServiceConvergence
	// Unproven is the result of [model.UpdateUnfinished].
	Unproven bool
	// Released reports whether the service has its spec from a revision that succeeded.
	Released func() bool
	// Restored is set if an undo has returned it to its spec, or has left it there for the sake of its data. It is
	// also set if the spec is part of a version that served while an old task stopped slowly.
	Restored bool
	// BreaksSite is set if its tasks run, but a site has failed ever since it got its spec.
	BreaksSite bool
	// PreviousForbidden is set if the deploy's caller could not roll the service back.
	PreviousForbidden bool
}

// WorkingSpec returns the spec of a service if that works, and otherwise the last one that did. A spec that was
// released and fails now stays: the cause is then more likely an outage, and the spec before it may not suit the
// service's data any more.
func (o Observed) WorkingSpec() *api.ServiceSpec {
	if o.Restored {
		return o.Service.GetSpec()
	}
	crashes := o.Status.GetState() == skep.ServiceConvergence_FAILED && !o.Released()
	broken := o.Unproven || o.BreaksSite || crashes
	if broken && o.mayGoBack() {
		return state.WithStackStopped(o.Service.PreviousSpec, state.StackStopped(o.Service.Spec))
	}
	return o.Service.GetSpec()
}

// mayGoBack reports whether the service has a previous spec in the same stack, which the caller could restore.
func (o Observed) mayGoBack() bool {
	previous := o.Service.GetPreviousSpec()
	if previous == nil || o.PreviousForbidden {
		return false
	}
	return previous.GetAnnotations().GetLabels()[model.StackLabel] == o.Service.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
}

// ReturnPoint returns the point that undoes a write to a service. before.Service is nil for a new service, and
// written is nil for a removal. An earlier point, which may be nil, is kept unless another client has changed
// the service since.
func ReturnPoint(earlier *skep.ReturnPoint, before Observed, written *api.ServiceSpec) *skep.ReturnPoint {
	if earlier != nil && isOurs(earlier, before.Service.GetSpec()) {
		p := &skep.ReturnPoint{Spec: earlier.Spec, Completed: earlier.Completed, Written: written, Superseded: earlier.Superseded}
		if !before.Unproven {
			p.Superseded = before.Service.GetSpec().GetTask()
		}
		return p
	}
	status := before.Status
	completed := status.GetCompleted() > 0 && status.Completed >= status.Desired
	return &skep.ReturnPoint{Spec: before.WorkingSpec(), Completed: completed, Written: written}
}

// isOurs reports whether a service, which is nil if it does not exist, runs what a deploy has left or what
// its own rollback has brought back.
func isOurs(p *skep.ReturnPoint, current *api.ServiceSpec) bool {
	if current == nil || p.Written == nil {
		return current == nil && p.Written == nil
	}
	rolledBack := imagevolume.Carry(p.Written, p.Spec).GetTask()
	return slices.ContainsFunc([]*api.TaskSpec{p.Written.Task, p.Spec.GetTask(), rolledBack, p.Superseded}, func(ours *api.TaskSpec) bool {
		return ours != nil && sameTask(current.Task, ours)
	})
}

// sameTask ignores forced updates and registry logins.
func sameTask(a, b *api.TaskSpec) bool {
	a = model.Shallow(a)
	a.ForceUpdate = b.GetForceUpdate()
	return model.SameTask(a, b)
}

// Undo is what takes back the writes of a deploy.
type Undo struct {
	// Services are to be written, and the services named in Remove are to be removed.
	Services []*skep.StackService
	Remove   []string
	Warnings []string
}

// Empty reports whether there is nothing to write.
func (u Undo) Empty() bool { return len(u.Services)+len(u.Remove) == 0 }

// PlanUndo returns the undo of a deploy of files. current holds the services of the stack by name. allowed reports
// whether the caller could write a spec. One that it could not is not mixed with later changes, which may be the caller's.
func PlanUndo(files Files, points []*skep.ReturnPoint, current map[string]*api.Service, allowed func(*api.ServiceSpec) bool) Undo {
	declared := map[string]*skep.StackService{}
	for _, s := range files.Services {
		declared[s.Spec.Annotations.Name] = s
	}
	points = slices.SortedFunc(slices.Values(points), func(a, b *skep.ReturnPoint) int { return strings.Compare(a.Service, b.Service) })
	stackRemoved := len(current) == 0 && slices.ContainsFunc(points, func(p *skep.ReturnPoint) bool { return p.Written != nil })
	var u Undo
	if stackRemoved {
		return u
	}
	for _, p := range points {
		now := current[p.Service].GetSpec()
		alreadyRemoved := now == nil && p.Spec == nil
		if alreadyRemoved {
			continue
		}
		switch {
		case !isOurs(p, now):
			u.Warnings = append(u.Warnings, staysChanged(p.Service))
		case p.Spec == nil:
			u.Remove = append(u.Remove, p.Service)
		default:
			order, spec := declared[p.Service], restored(p, now)
			if !allowed(spec) {
				spec = restored(p, p.Written)
			}
			u.Services = append(u.Services, &skep.StackService{
				Spec: spec, Stage: order.GetStage(), DependsOn: order.GetDependsOn(),
				AwaitedToComplete: order.GetAwaitedToComplete() || now == nil && p.Completed,
			})
		}
	}
	return u
}

// restored returns the spec of a return point, with what other clients have since changed outside the task.
func restored(p *skep.ReturnPoint, current *api.ServiceSpec) *api.ServiceSpec {
	spec := proto.CloneOf(p.Spec)
	if current == nil {
		return spec
	}
	current = proto.CloneOf(current)
	if !proto.Equal(&api.ServiceSpec{Mode: current.Mode}, &api.ServiceSpec{Mode: p.Written.Mode}) {
		spec.Mode = current.Mode
	}
	keepChanged(&spec.Endpoint, current.Endpoint, p.Written.Endpoint)
	keepChanged(&spec.Update, current.Update, p.Written.Update)
	keepChanged(&spec.Rollback, current.Rollback, p.Written.Rollback)
	spec.Annotations.Labels = restoredLabels(spec.Annotations.Labels, current.Annotations.Labels, p.Written.Annotations.Labels)
	// The current login is the newer one, if it is meant for the same repository.
	image := current.GetTask().GetContainer().GetImage()
	if c := spec.Task.GetContainer(); c != nil && state.RepositoryOf(c.Image) == state.RepositoryOf(image) {
		c.PullOptions = nil
	}
	return spec
}

func keepChanged[M proto.Message](restored *M, current, written M) {
	if !proto.Equal(current, written) {
		*restored = current
	}
}

// restoredLabels always returns Skep's own labels with the task, because some of them confine it.
func restoredLabels(before, current, written map[string]string) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, before)
	for key, value := range current {
		if old, had := written[key]; (!had || old != value) && !strings.HasPrefix(key, state.Prefix) {
			labels[key] = value
		}
	}
	for key := range written {
		if _, has := current[key]; !has && !strings.HasPrefix(key, state.Prefix) {
			delete(labels, key)
		}
	}
	return labels
}

// LinkUndo makes a new record the undo of d, and gives it what d has learned about the stack before it began.
func LinkUndo(undo, d *skep.StackDeploy) {
	undo.Undoes = d.Id
	undo.Caller = d.Caller
	undo.Listening = d.Listening
	undo.Portless = d.Portless
	undo.UsualDiskBytes = d.UsualDiskBytes
	for _, s := range undo.Services {
		for name, id := range WorkingGuests(ServiceOf(d, s.Name)) {
			addWorkingGuest(s, name, id)
		}
	}
}

// UndoOptions returns the options of the stack and of the run that undo a deploy.
func UndoOptions(d *skep.StackDeploy, files Files, u Undo) (*skep.StackOptions, *skep.DeployOptions) {
	stack := &skep.StackOptions{
		Name: d.Stack, PreserveScale: files.Options.PreserveScale, Prune: len(u.Remove) > 0, Handover: true, Rollback: true,
		Unattended: files.Options.Unattended,
	}
	run := proto.CloneOf(d.Options)
	run.Atomic, run.Detach, run.Up = false, false, false
	return stack, run
}
