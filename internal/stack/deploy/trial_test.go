package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
)

const (
	converged   = skep.ServiceConvergence_CONVERGED
	progressing = skep.ServiceConvergence_PROGRESSING
	failed      = skep.ServiceConvergence_FAILED

	timeout = time.Minute
	tick    = 5 * time.Second
)

// member is a service of a test's stack.
type member struct {
	name string
	// state is its status from the moment that it is written.
	state skep.ServiceConvergence_State
	// status replaces that, if it is set.
	status *skep.ServiceConvergence
	// after is the service that it depends on.
	after               string
	optional, unchanged bool
	// modified is set if another client has changed it.
	modified   bool
	failedTask string
	// worksFromWrite, unless it is 0, is the number of writes after which it converges.
	worksFromWrite int
}

// trial is an atomic deploy with a clock, and the [Swarm] that it acts on. A test may edit the files and the record
// before the first step.
type trial struct {
	t      *testing.T
	files  Files
	record *skep.StackDeploy
	run    *Run
	now    time.Time

	members  map[string]member
	waits    map[string][]state.Wait
	handover Handover
	stopping map[string]Stopping
	// awaitedInOutage is set while a node is down.
	awaitedInOutage []string
	// present holds the sites that the stack has. sight returns what each site answers, and is nil if none does.
	present []*skep.AwaitedSite
	sight   func() verdict.Sighting
	request SiteRequest
	// confirmation is what the nodes answer when they are asked about the new containers.
	confirmation *Confirmation
	// converted names the services whose new image has written to its data.
	converted []string
	// refusal is the error of every write, and pruningRefusal that of one which prunes.
	refusal, pruningRefusal error

	// steps has the services of each write, or "prune" and "collect". The first storedSteps are in the stored record.
	steps       []string
	storedSteps int
	stored      *skep.StackDeploy
	saves       int
	// The leader dies in its call to the swarm that has the number fatalCall.
	calls, fatalCall int
}

func newTrial(t *testing.T, members ...member) *trial {
	r := &trial{t: t, files: Files{Options: &skep.StackOptions{Name: "app"}}, now: time.Unix(1e9, 0), members: map[string]member{}}
	plan := &skep.StackPlan{}
	for _, m := range members {
		r.members[m.name] = m
		declared := &skep.StackService{Spec: specOf(m.name, m.name, 1)}
		if m.after != "" {
			declared.DependsOn = []*skep.StackDependency{{Service: m.after, Optional: m.optional}}
		}
		r.files.Services = append(r.files.Services, declared)
		action := skep.StackChange_CREATE
		if m.unchanged {
			action = skep.StackChange_NONE
		}
		plan.Changes = append(plan.Changes, change(m.name, action))
	}
	r.record = NewRecord("id", r.files, &skep.DeployOptions{Atomic: true, Timeout: durationpb.New(timeout)}, plan, r.now)
	return r
}

// tryWithEachLeaderChange runs a scenario as a subtest: once undisturbed, and then once for each call to the swarm, with
// a change of the leader at that call. Each run must have the same result.
func tryWithEachLeaderChange(t *testing.T, name string, members []member, scenario func(*trial)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		undisturbed := newTrial(t, members...)
		scenario(undisturbed)
		for call := 1; call <= undisturbed.calls; call++ {
			r := newTrial(t, members...)
			r.fatalCall = call
			scenario(r)
			r.check(r.result() == undisturbed.result(), "got %s, but %s without the change", r.result(), undisturbed.result())
		}
	})
}

// result describes the outcome, and the writes that have led to the final specs.
func (r *trial) result() string {
	d := r.record
	return fmt.Sprintf("%v %v for %q, with the writes %q, sparing %q", d.Phase, d.Outcome, d.FailedService, r.writes(), Spared(d))
}

func (r *trial) writes() string { return strings.Join(r.steps, ", ") }

func (r *trial) check(ok bool, format string, args ...any) {
	r.t.Helper()
	if !ok {
		r.t.Fatalf("with a change of the leader at call %d: %s\n%v", r.fatalCall, fmt.Sprintf(format, args...), r.record)
	}
}

func (r *trial) expect(phase skep.StackDeploy_Phase, outcome skep.StackDeploy_Outcome) {
	r.t.Helper()
	r.check(r.record.Phase == phase && r.record.Outcome == outcome, "got %s, want %v %v", r.result(), phase, outcome)
}

func (r *trial) expectWrites(want string) {
	r.t.Helper()
	r.check(r.writes() == want, "got the writes %q, want %q", r.writes(), want)
}

func (r *trial) setTimeout(d time.Duration) {
	r.record.Options.Timeout = durationpb.New(d)
	r.record.Deadline.Seconds = r.now.Add(d).Unix()
}

func (r *trial) setState(name string, state skep.ServiceConvergence_State) {
	r.members[name] = member{state: state}
}

// makeUndo turns the deploy into an undo that spares some services.
func (r *trial) makeUndo(spared ...string) {
	r.record.Undoes, r.record.Options.Atomic = "another", false
	for _, name := range spared {
		ServiceOf(r.record, name).Spared = true
	}
}

// answer makes each site show a row from now on.
func (r *trial) answer(row verdict.Row) {
	r.sight = func() verdict.Sighting {
		site := &skep.CheckedSite{Result: skep.CheckedSite_PASSES, TaskId: "private.1"}
		return verdict.Sighting{Row: row, Name: "private.example", Site: site}
	}
}

// runFor takes a step every tick, until a time has passed or the outcome is final. It returns the time of the last step.
func (r *trial) runFor(limit time.Duration) (passed time.Duration) {
	for r.step(); !Decided(r.record) && passed < limit; r.step() {
		passed += tick
		r.now = r.now.Add(tick)
	}
	return passed
}

// step takes the steps that are due. The run advances twice, so that it gets the sightings that it requests.
func (r *trial) step() {
	r.lead(func() error {
		now := func() time.Time { return r.now }
		if err := r.run.Advance(r.t.Context(), r, now); err != nil {
			return err
		}
		return r.run.Advance(r.t.Context(), r, now)
	})
}

func (r *trial) cancel() {
	r.lead(func() error {
		r.run.Cancel("a user has cancelled it")
		return r.run.Save(r.t.Context(), r)
	})
}

// lead repeats an action under a new leader if the present one dies. That knows only the stored record, and repeats
// a write that the record lacks.
func (r *trial) lead(action func() error) {
	if r.run == nil {
		r.stored = proto.CloneOf(r.record)
		r.run = Resume(r.record, r.files, Resumption{At: r.now})
	}
	for action() != nil {
		r.record, r.steps, r.request = proto.CloneOf(r.stored), r.steps[:r.storedSteps], SiteRequest{}
		r.run = Resume(r.record, r.files, Resumption{At: r.now})
	}
}

func (r *trial) call() error {
	r.calls++
	if r.calls == r.fatalCall {
		return model.Errorf(model.Unavailable, "the leader has died")
	}
	return nil
}

func (r *trial) statuses(ids []string) map[string]*skep.ServiceConvergence {
	statuses := map[string]*skep.ServiceConvergence{}
	for _, id := range ids {
		m := r.members[id]
		statuses[id] = &skep.ServiceConvergence{State: m.state, Desired: 1, FailedTaskId: m.failedTask}
		if m.status != nil {
			statuses[id] = m.status
		}
		if m.worksFromWrite > 0 && r.writesOf(id) >= m.worksFromWrite {
			statuses[id].State = converged
		}
	}
	return statuses
}

func (r *trial) writesOf(name string) (n int) {
	for _, step := range r.steps {
		if slices.Contains(strings.Fields(step), name) {
			n++
		}
	}
	return n
}

func (r *trial) write(options *skep.StackOptions) *skep.ApplyStackResponse {
	step, response := slices.Clone(options.Services), &skep.ApplyStackResponse{}
	if len(step) == 1 && ServiceOf(r.record, step[0]).Spared {
		r.steps = append(r.steps, "resume:"+step[0])
		return nil
	}
	if options.PruneRest {
		step = append(step, "prune")
		for _, name := range slices.Sorted(maps.Keys(r.record.Unpruned)) {
			response.Changes = append(response.Changes, change(name, skep.StackChange_REMOVE))
		}
	}
	if options.Collect {
		step = append(step, "collect")
	}
	r.steps = append(r.steps, strings.Join(step, " "))
	for _, name := range options.Services {
		if r.members[name].modified {
			response.Modified = append(response.Modified, name)
		} else {
			response.Services = append(response.Services, &api.Service{Id: name, Spec: specOf(name, name, 1)})
		}
	}
	return response
}

func (r *trial) Save(_ context.Context, record *skep.StackDeploy) error {
	if err := r.call(); err != nil {
		return err
	}
	r.stored, r.storedSteps = proto.CloneOf(record), len(r.steps)
	r.saves++
	return nil
}

func (r *trial) Observe(_ context.Context, ids []string) (Observation, error) {
	o := Observation{
		Statuses: r.statuses(ids), Waits: r.waits, Stopping: r.stopping, AwaitedInOutage: r.awaitedInOutage,
		Spared:    r.statuses(slices.Collect(maps.Keys(r.members))),
		Handovers: map[string]Handover{}, Sightings: map[*skep.AwaitedSite]verdict.Sighting{},
		PresentSites: func() []*skep.AwaitedSite { return r.present },
	}
	for _, id := range ids {
		o.Handovers[id] = r.handover
	}
	if r.confirmation != nil {
		o.Confirmation = Confirmation{Pending: true}
		if r.run.AwaitsConfirmation() {
			o.Confirmation = *r.confirmation
		}
	}
	if r.sight != nil {
		for _, st := range r.request.Sites {
			o.Sightings[st] = r.sight()
		}
	}
	r.request = SiteRequest{}
	return o, r.call()
}

func (r *trial) Apply(_ context.Context, options *skep.StackOptions) (Applied, error) {
	if err := r.call(); err != nil {
		return Applied{}, err
	}
	if r.refusal != nil {
		return Applied{}, r.refusal
	}
	if r.pruningRefusal != nil && options.PruneRest {
		return Applied{}, r.pruningRefusal
	}
	if len(options.Services) == 1 {
		s := ServiceOf(r.record, options.Services[0])
		writers := slices.DeleteFunc(slices.Clone(s.UnsavedWriters), func(name string) bool { return !slices.Contains(r.converted, name) })
		if len(writers) > 0 && !s.Spared {
			return Applied{UnsavedWriters: writers}, nil
		}
	}
	return Applied{Response: r.write(options)}, nil
}

func (r *trial) RequestSites(_ context.Context, request SiteRequest) { r.request = request }
