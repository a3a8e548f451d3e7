package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/text/escape"
)

func newStackDeployCommand(a *app) *cobra.Command {
	var flags stackFlags
	var waiting waitFlags
	c := &cobra.Command{
		Use: "deploy -c FILE STACK", Aliases: []string{"up"}, Short: "Deploy or update a stack", Args: stackArguments(1),
		Long: `Validate a stack, deploy its services in the order of depends_on, and wait until
they converge. After a failure or an interruption, run the command again to resume.

With --detach, the command waits only for the services that others depend on.`,
		Example: "  swarmctl stack deploy -c compose.yml app\n  swarmctl stack deploy -c compose.yml -c prod.yml --prune --timeout 5m app",
	}
	flags.register(c)
	waiting.register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		r, plan, err := a.planStack(c, args[0], flags)
		if err != nil {
			return err
		}
		d := newStackDeployment(a, r, plan, waiting)
		for _, change := range plan.Changes {
			for _, note := range changeNotes(change) {
				a.warn(fmt.Sprintf("%s %s: %s", change.Kind, change.Name, note))
			}
		}
		if a.format == "json" {
			if err := a.printPlanJSON(plan); err != nil {
				return err
			}
		}
		return d.run(c.Context())
	}
	return c
}

// stackDeployment writes each service of a stack once its dependencies are met.
type stackDeployment struct {
	*app
	request  *stackRequest
	flags    waitFlags
	began    time.Time
	services []*stackService
	byName   map[string]*stackService
	pruned   bool
	// failure is the first one that did not stop the deployment. It is returned at the end.
	failure error
}

// stackService is the progress of one service.
type stackService struct {
	compose.Service
	name     string
	changes  bool // according to the plan
	retried  bool // the only change is that it starts again after an earlier failure
	revision string

	// These are set once the service is written.
	written *api.Service
	waiter  *serviceWaiter
	status  *skep.ServiceConvergence
	step    step
	failed  bool
}

func newStackDeployment(a *app, r *stackRequest, plan *skep.StackPlan, flags waitFlags) *stackDeployment {
	d := &stackDeployment{app: a, request: r, flags: flags, began: time.Now(), byName: map[string]*stackService{}}
	for _, s := range r.Services {
		service := &stackService{Service: s, name: s.Spec.Annotations.Name}
		d.services, d.byName[service.name] = append(d.services, service), service
	}
	for _, c := range plan.Changes {
		if s := d.byName[c.Name]; s != nil && c.Kind == "service" {
			s.changes, s.retried, s.revision = c.Action != skep.StackChange_NONE, c.Action == skep.StackChange_RETRY, c.Revision
		}
	}
	return d
}

func (d *stackDeployment) run(ctx context.Context) error {
	err := d.deployServices(ctx)
	if failed, ok := errors.AsType[*serviceFailure](cmp.Or(err, d.failure)); ok {
		err = d.explain(ctx, failed)
	}
	if err != nil {
		if pending := d.names(func(s *stackService) bool { return s.written == nil && s.changes }); len(pending) > 0 {
			return exitf(ExitStatus(err), "%s\nNot deployed yet: %s. Run the command again to resume.", d.conn.errorText(err), strings.Join(pending, ", "))
		}
		return err
	}
	// This also fails if another deployment has changed one of the services meanwhile.
	if err := d.apply(ctx, nil, true); err != nil {
		return err
	}
	for _, s := range d.services {
		if s.status.GetState() == skep.ServiceConvergence_CONVERGED && s.status.Reason != "" {
			d.warn(fmt.Sprintf("service %s: %s", s.name, s.status.Reason))
		}
	}
	if !d.flags.detach {
		d.say("Stack %s has converged", d.request.Name)
	}
	return nil
}

func (d *stackDeployment) deployServices(ctx context.Context) error {
	for {
		if err := d.apply(ctx, d.ready(), false); err != nil || d.finished() {
			return err
		}
		if err := d.poller.await(ctx, d.operation(d.flags, d.poll)); err != nil || d.finished() {
			return err
		}
	}
}

func (d *stackDeployment) operation(flags waitFlags, poll func(context.Context) (step, error)) operation {
	name := d.request.Name
	return operation{
		name: name, what: "stack " + name + " to converge", see: "swarmctl stack ps " + name,
		flags: flags, elapsed: time.Since(d.began), interval: 100 * time.Millisecond, poll: poll,
	}
}

// ready returns the services that can be written now.
func (d *stackDeployment) ready() []*stackService {
	var ready []*stackService
	for _, s := range d.services {
		if s.written == nil && d.unmet(s) == nil {
			ready = append(ready, s)
		}
	}
	return ready
}

// unmet returns a dependency that s still waits for, or nil.
func (d *stackDeployment) unmet(s *stackService) *compose.Dependency {
	for _, dependency := range s.DependsOn {
		other := d.byName[dependency.Service]
		if !other.meets(dependency.Condition) && !other.failed {
			return &dependency
		}
	}
	return nil
}

func (s *stackService) meets(condition compose.Condition) bool {
	if s.status == nil {
		return false
	}
	switch condition {
	case compose.Completed:
		return s.step.reached && s.status.Completed >= s.status.Desired
	case compose.Started:
		started := s.status.UpToDate + s.status.Completed
		if check := s.Spec.GetTask().GetContainer().GetHealthcheck().GetTest(); hasHealthCheck(s.written) || len(check) > 0 && check[0] != "NONE" {
			started += s.status.Starting // such a task is not reported running until it is healthy
		}
		return started >= s.status.Desired || s.waiter.job && started > 0
	default:
		return s.step.reached
	}
}

func (d *stackDeployment) finished() bool {
	return !slices.ContainsFunc(d.services, func(s *stackService) bool {
		if d.flags.detach {
			return s.written == nil && s.changes
		}
		return s.written == nil || !s.step.reached && !s.failed
	})
}

func (d *stackDeployment) names(selected func(*stackService) bool) []string {
	var names []string
	for _, s := range d.services {
		if selected(s) {
			names = append(names, s.name)
		}
	}
	return names
}

// apply writes the given services and everything they need. It waits while there is no leader.
func (d *stackDeployment) apply(ctx context.Context, services []*stackService, collect bool) error {
	options := d.request.options()
	options.Prune, options.Collect, options.Revisions = d.request.flags.prune && !d.pruned, collect, map[string]string{}
	for _, s := range services {
		options.Services, options.Revisions[s.name] = append(options.Services, s.name), s.revision
	}
	for _, s := range d.services {
		if s.written != nil {
			options.Revisions[s.name] = s.revision
		}
	}
	var response *skep.ApplyStackResponse
	o := d.operation(d.flags, func(ctx context.Context) (_ step, err error) {
		response, err = sendStack(ctx, d.request.client.Apply, d.request, options)
		return step{reached: true}, err
	})
	o.elapsed = 0 // a wait that used up the timeout must not cut a write short
	if err := d.poller.await(ctx, o); err != nil {
		return err
	}
	d.pruned = true
	for _, c := range response.Changes {
		if s := d.byName[c.Name]; s != nil && c.Kind == "service" {
			s.revision = c.Revision
		}
		if _, done := actionWords(c.Action); done != "" {
			d.say("%s %s %s%s", done, c.Kind, c.Name, changeEffects(&skep.StackChange{Version: c.Version}))
		}
	}
	for _, written := range response.Services {
		s := d.byName[serviceName(written)]
		s.written, s.waiter = written, newServiceWaiter(written, d.flags.stable)
	}
	return nil
}

// say prints a line, unless the output is reserved for JSON.
func (d *stackDeployment) say(format string, args ...any) {
	if d.format != "json" {
		fmt.Fprintln(d.Out, escape.Line(fmt.Sprintf(format, args...)))
	}
}

// poll updates the status of the written services. Its step is reached once there is more to
// write, or nothing left to wait for.
func (d *stackDeployment) poll(ctx context.Context) (step, error) {
	var written []*api.Service
	for _, s := range d.services {
		if s.written != nil {
			written = append(written, s.written)
		}
	}
	statuses, err := d.conn.convergence(ctx, written...)
	if err != nil {
		return step{}, err
	}
	for _, s := range d.services {
		if s.written == nil || s.failed {
			continue
		}
		s.status = statuses[s.written.Id]
		if s.step, err = s.waiter.step(time.Now(), s.status); err != nil {
			if err := d.fail(s, err); err != nil {
				return step{}, err
			}
		}
	}
	return d.progress(), nil
}

// fail records the failure of a service, and returns it if the deployment cannot go on.
func (d *stackDeployment) fail(s *stackService, cause error) error {
	required, optional := false, false
	for _, other := range d.services {
		for _, dependency := range other.DependsOn {
			if dependency.Service == s.name && other.written == nil {
				required, optional = required || !dependency.Optional, optional || dependency.Optional
			}
		}
	}
	failure := &serviceFailure{s, cause}
	// A service that was failing already must not keep the others from being deployed, which may repair it.
	causedByFiles := s.changes && !s.retried
	if required || causedByFiles && !optional && !d.flags.detach {
		return failure
	}
	if s.failed = true; d.failure == nil && !d.flags.detach {
		d.failure = failure
	}
	return nil
}

func (d *stackDeployment) progress() step {
	p := step{all: len(d.services), reached: d.finished() || len(d.ready()) > 0}
	var active, waiting []string
	awaited := d.request.awaitedToComplete()
	for _, s := range d.services {
		switch {
		case s.written == nil:
			if unmet := d.unmet(s); unmet != nil {
				waiting = append(waiting, fmt.Sprintf("%s waits for %s (%s)", s.name, unmet.Service, unmet.Condition))
			}
		case s.failed:
			active = append(active, s.name+" failed")
		case !s.step.reached, awaited[s.name] && !s.meets(compose.Completed):
			active = append(active, s.name+" "+s.step.text)
		default:
			p.done++
		}
	}
	const shown = 4
	details := append(active, waiting...)
	if len(details) > shown {
		details = append(details[:shown], fmt.Sprintf("%d more", len(details)-shown))
	}
	p.text = strings.Join(slices.Insert(details, 0, fmt.Sprintf("%d/%d services", p.done, p.all)), "; ")
	return p
}
