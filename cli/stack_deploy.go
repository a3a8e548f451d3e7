package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/text/escape"
	"skep/model"
)

func newStackDeployCommand(a *app) *cobra.Command {
	flags := stackFlags{deploys: true}
	var waiting waitFlags
	var message string
	var atomic bool
	c := &cobra.Command{
		Use: "deploy -c FILE STACK", Aliases: []string{"up"}, Short: "Deploy or update a stack",
		Long: `Validate a stack, deploy its services in the order of depends_on, and wait until
they converge. After a failure or an interruption, run the command again to resume.

With --detach, the command waits only for the services that others depend on.`,
		Example: "  swarmctl stack deploy -c compose.yml app\n" +
			"  swarmctl stack deploy -c compose.yml -c prod.yml --prune --timeout 5m app\n" +
			"  swarmctl stack deploy --compose",
	}
	flags.register(c)
	waiting.register(c.Flags())
	c.Flags().StringVarP(&message, "message", "m", "", "Record `TEXT` with the revision")
	c.Flags().BoolVar(&atomic, "atomic", false, "Roll the whole stack back if a service fails or the timeout expires")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if atomic && waiting.detach {
			return usageError(c, errors.New("--atomic has to wait for the outcome: remove --detach"))
		}
		r, plan, err := a.planStack(c, args, flags)
		if err != nil {
			return err
		}
		if err := createFolders(r.Stack); err != nil {
			return err
		}
		r.markExposures(plan)
		defer func() { err = a.repeatExposures(c.Context(), r, err) }()
		d := newStackDeployment(a, r, plan, waiting)
		a.warn(r.deployNotes(plan)...)
		if a.format == "json" {
			if err := a.printPlanJSON(plan); err != nil {
				return err
			}
		}
		if atomic && plan.GetChanged() {
			return d.runAtomically(c.Context(), message)
		}
		return d.suggestRollback(c.Context(), d.run(c.Context(), message))
	}
	return c
}

// stackDeployment writes each service of a stack once its dependencies are met.
type stackDeployment struct {
	*app
	request  *stackRequest
	flags    waitFlags
	reporter reporter
	began    time.Time
	services []*stackService
	byName   map[string]*stackService
	// unwatched names the jobs and one-shot services of a rollback that have yet to be applied.
	unwatched []string
	// unpruned holds the services that the plan removes and that still exist.
	unpruned map[string]bool
	// recorded is set once the deployment has begun. revision is its number, or 0 if it has none.
	recorded bool
	revision uint64
	// failure is the first one that did not stop the deployment. It is returned at the end.
	failure *serviceFailure
	// stalledSince is when the last service that could make progress stopped doing so, or zero.
	stalledSince time.Time
}

// stallGrace is how long a deployment that has a failed service waits for stalled ones. A task can be
// pending for a moment until another has released its resources.
const stallGrace = 2 * time.Second

// handoverInterval is the time between attempts to write a service whose predecessor is stopping.
const handoverInterval = 500 * time.Millisecond

// serviceFailure is the error of one service of a stack.
type serviceFailure struct {
	service *stackService
	error
}

// stackService is the progress of one service.
type stackService struct {
	compose.Service
	name     string
	changes  bool // according to the plan
	retried  bool // the only change is that it starts again after an earlier failure
	revision string
	// awaitedToComplete is set if another service depends on its completion.
	awaitedToComplete bool
	// needsRoom is set if pruning has to come first.
	needsRoom bool
	// predecessor is a removed service that still held one of its volumes or ports at lastAttempt.
	predecessor string
	lastAttempt time.Time

	// These are set once the service is written.
	written *api.Service
	waiter  *serviceWaiter
	status  *skep.ServiceConvergence
	step    step
	failed  bool
}

// changedByFiles reports whether the files change s, so that a failure of s is not an earlier one.
func (s *stackService) changedByFiles() bool { return s.changes && !s.retried }

func newStackDeployment(a *app, r *stackRequest, plan *skep.StackPlan, flags waitFlags) *stackDeployment {
	d := &stackDeployment{app: a, request: r, flags: flags, began: time.Now(), byName: map[string]*stackService{}}
	d.reporter = a.poller.reporter(r.Name, flags)
	awaited := r.awaitedToComplete()
	for _, s := range r.Services {
		service := &stackService{Service: s, name: s.Spec.Annotations.Name}
		service.awaitedToComplete = awaited[service.name]
		service.needsRoom = slices.Contains(plan.NeedRoom, service.name)
		if r.rollback && (service.awaitedToComplete || model.Job(s.Spec)) {
			d.unwatched = append(d.unwatched, service.name)
			continue
		}
		d.services, d.byName[service.name] = append(d.services, service), service
	}
	d.unpruned = map[string]bool{}
	for _, c := range plan.Changes {
		if c.Action == skep.StackChange_REMOVE {
			d.unpruned[c.Name] = true
		}
		if s := d.byName[c.Name]; s != nil && c.Kind == "service" {
			s.changes, s.retried, s.revision = c.Action != skep.StackChange_NONE, c.Action == skep.StackChange_RETRY, c.Revision
		}
	}
	return d
}

func (d *stackDeployment) run(ctx context.Context, message string) error {
	return d.finish(ctx, d.deploy(ctx, message))
}

// deploy records a revision, writes the services, and then prunes and collects.
func (d *stackDeployment) deploy(ctx context.Context, message string) error {
	options := d.request.options()
	options.Record = &skep.StackRecord{Id: rand.Text(), Message: message, Restores: d.request.restores}
	if err := d.apply(ctx, options); err != nil {
		return err
	}
	d.recorded = true
	waited := d.deployServices(ctx)
	failure := d.outcome(ctx, waited)
	// A service that was failing already is no reason to keep the ones that left the files.
	failedNow := func(s *stackService) bool { return s.failed && s.changedByFiles() }
	if failure != nil && (waited != nil || slices.ContainsFunc(d.services, failedNow)) {
		return failure
	}
	// This also fails if another deployment has changed one of the services meanwhile.
	options = d.applyOptions(nil)
	options.PruneRest, options.Collect = true, failure == nil
	return cmp.Or(failure, d.apply(ctx, options))
}

func (d *stackDeployment) deployServices(ctx context.Context) error {
	for {
		if err := d.apply(ctx, d.applyOptions(d.ready())); err != nil || d.finished() {
			return err
		}
		o := d.operation(d.flags, d.poll)
		o.reporter = d.reporter
		if err := d.poller.await(ctx, o); err != nil || d.finished() {
			return err
		}
	}
}

func (d *stackDeployment) operation(flags waitFlags, poll func(context.Context) (step, error)) operation {
	name := d.request.Name
	return operation{
		name: name, what: "stack " + name + " to converge", see: "swarmctl stack ps " + name,
		flags: flags, began: &d.began, interval: 100 * time.Millisecond, poll: poll,
	}
}

// ready returns the services that can be written now.
func (d *stackDeployment) ready() []*stackService {
	var ready []*stackService
	for _, s := range d.services {
		if s.written == nil && d.unmet(s) == nil && time.Since(s.lastAttempt) >= handoverInterval {
			ready = append(ready, s)
		}
	}
	return ready
}

// unmet returns a dependency that s still waits for, or nil.
func (d *stackDeployment) unmet(s *stackService) *compose.Dependency {
	for _, dependency := range s.DependsOn {
		other, watched := d.byName[dependency.Service]
		if watched && !other.meets(dependency.Condition) && !other.failed {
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

// applyOptions returns the options that write the given services.
func (d *stackDeployment) applyOptions(services []*stackService) *skep.StackOptions {
	options := d.request.options()
	options.Services, options.Revisions = slices.Clone(d.unwatched), map[string]string{}
	for _, s := range services {
		options.Services, options.Revisions[s.name] = append(options.Services, s.name), s.revision
		options.PruneRest = options.PruneRest || s.needsRoom
	}
	for _, s := range d.services {
		if s.written != nil {
			options.Revisions[s.name] = s.revision
		}
	}
	return options
}

// call repeats a request while there is no leader.
func (d *stackDeployment) call(ctx context.Context, request func(context.Context) error) error {
	o := d.operation(d.flags, func(ctx context.Context) (step, error) {
		err := request(ctx)
		return step{reached: true}, err
	})
	o.began = nil // a wait that used up the timeout must not cut a write short
	return d.poller.await(ctx, o)
}

// apply writes the selected services and everything they need.
func (d *stackDeployment) apply(ctx context.Context, options *skep.StackOptions) error {
	var response *skep.ApplyStackResponse
	if err := d.call(ctx, func(ctx context.Context) (err error) {
		response, err = sendStack(ctx, d.request.client.Apply, d.request, options)
		return err
	}); err != nil {
		return err
	}
	if options.Record != nil && response.Recorded == nil {
		d.warn("no revision was recorded, because the leader is an older manager")
	} else if response.GetRecorded() != 0 {
		d.revision = response.GetRecorded()
		d.say("Deploying revision %d", d.revision)
	}
	if options.Record == nil {
		d.unwatched = slices.DeleteFunc(d.unwatched, func(name string) bool { return response.Waiting[name] == "" })
	}
	for name, predecessor := range response.Waiting {
		if s := d.byName[name]; s != nil {
			s.predecessor, s.lastAttempt = predecessor, time.Now()
		}
	}
	for _, c := range response.Changes {
		if c.Action == skep.StackChange_REMOVE {
			delete(d.unpruned, c.Name)
		}
		if s := d.byName[c.Name]; s != nil && c.Kind == "service" {
			s.revision = c.Revision
		}
		if _, done := actionWords(c.Action); done != "" {
			d.say("%s %s %s%s", done, c.Kind, c.Name, changeEffects(&skep.StackChange{Version: c.Version}))
		}
	}
	for _, written := range response.Services {
		if s := d.byName[serviceName(written)]; s != nil {
			s.written, s.waiter, s.predecessor = written, newServiceWaiter(written, d.flags.stable), ""
		}
	}
	return nil
}

// say prints a line, unless the output is reserved for JSON.
func (d *stackDeployment) say(format string, args ...any) {
	if d.format != "json" {
		fmt.Fprintln(d.Out, escape.Line(fmt.Sprintf(format, args...)))
	}
}
