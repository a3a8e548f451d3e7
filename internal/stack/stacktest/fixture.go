package stacktest

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/dryrun"
	"skep/internal/stack/plan"
	"skep/internal/state/pair"
	"skep/manager/controlapi"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// Fixture is a planner over a store with ready nodes. cli tests stacks on whole swarms.
type Fixture struct {
	*plan.Planner
	tb testing.TB
}

// New returns a swarm whose nodes are named n0, n1 and so on.
func New(tb testing.TB, nodes int) Fixture {
	tb.Helper()
	s := store.NewLocal(store.Config{Freeze: true})
	control := controlapi.New(controlapi.Config{Store: s, CheckTemplates: template.Check, NewID: func() string { return model.NewID(rand.Reader) }})
	for i := range nodes {
		n := &api.Node{Id: fmt.Sprint("n", i), Spec: &api.NodeSpec{Membership: api.NodeSpec_ACCEPTED}, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{}}
		if err := s.Update(tb.Context(), func(tx *store.Tx) error { return tx.Create(n) }); err != nil {
			tb.Fatal(err)
		}
	}
	return Fixture{&plan.Planner{Store: s, Now: time.Now, Control: func(over *store.Store) api.ControlServer { return control.WithStore(over) }}, tb}
}

// Named returns the annotations of an object of the stack "app".
func Named(name string) *api.Annotations {
	return &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: "app"}}
}

// ContainerService returns a replicated service of the stack "app".
func ContainerService(name, image string, replicas uint64) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: Named(name),
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
	}
}

// ServicePart returns a service as a client sends it.
func ServicePart(spec *api.ServiceSpec) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Service{Service: &skep.StackService{Spec: spec}}}
}

// SecretPart returns a secret of the stack "app".
func SecretPart(name, data string) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Secret{Secret: &api.SecretSpec{Annotations: Named(name), Data: []byte(data)}}}
}

// ConfigPart returns a config of the stack "app".
func ConfigPart(name, data string) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Config{Config: &api.ConfigSpec{Annotations: Named(name), Data: []byte(data)}}}
}

// ReceiveParts receives the stack "app" with all its services selected.
func ReceiveParts(parts ...*skep.StackPart) (*apply.Request, error) {
	options := &skep.StackOptions{Name: "app", Collect: true}
	for _, p := range parts {
		options.Services = append(options.Services, p.GetService().GetSpec().GetAnnotations().GetName())
	}
	parts = append([]*skep.StackPart{{Part: &skep.StackPart_Options{Options: options}}}, parts...)
	return apply.Receive(func() (*skep.StackPart, error) {
		if len(parts) == 0 {
			return nil, io.EOF
		}
		defer func() { parts = parts[1:] }()
		return proto.CloneOf(parts[0]), nil
	})
}

// Request is ReceiveParts for a valid stack.
func (f Fixture) Request(parts []*skep.StackPart) *apply.Request {
	f.tb.Helper()
	r, err := ReceiveParts(parts...)
	if err != nil {
		f.tb.Fatal(err)
	}
	return r
}

// MustPlan plans a stack.
func (f Fixture) MustPlan(parts ...*skep.StackPart) *skep.StackPlan {
	f.tb.Helper()
	plan, err := f.Plan(f.tb.Context(), f.Request(parts))
	if err != nil {
		f.tb.Fatal(err)
	}
	return plan
}

// MustApply also runs the new tasks, or completes them if they belong to a job.
func (f Fixture) MustApply(parts ...*skep.StackPart) *skep.ApplyStackResponse {
	f.tb.Helper()
	sim := dryrun.NewRun(f.Store.Read(), time.Now())
	defer sim.Close()
	response, err := f.NewDeployment(f.Request(parts), sim.Store).Apply(f.tb.Context())
	for _, s := range response.GetServices() {
		sim.Follow(s.Id, false)
	}
	if err == nil {
		err = sim.Settle(f.tb.Context())
	}
	if err != nil {
		f.tb.Fatal(err)
	}
	f.Store = sim.Store
	return response
}

// MustRecord records a revision as the user "ci", and returns its number.
func (f Fixture) MustRecord(id string, parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	r := f.Request(parts)
	r.Options.Record = &skep.StackRecord{Id: id}
	number, err := f.Record(rights.With(f.tb.Context(), rights.Admin("ci")), r)
	if err != nil {
		f.tb.Fatal(err)
	}
	return number
}

// MustDeploy records and applies a stack, and returns the number of its revision.
func (f Fixture) MustDeploy(parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	number := f.MustRecord(rand.Text(), parts...)
	f.MustApply(parts...)
	return number
}

// Report pairs a node unless it is paired, and records that it has these volumes.
func (f Fixture) Report(id string, volumes ...*skep.ReportedVolume) {
	f.tb.Helper()
	if err := f.Store.Update(f.tb.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		if pair.RecordOf(n).Swarmd == "" {
			n = pair.WithRecord(n, pair.Record{Swarmd: id + "d"})
			n.Description.Hostname = id
			swarmd := &api.Node{Id: id + "d", Spec: &api.NodeSpec{Availability: api.NodeSpec_DRAIN}}
			if err := tx.Create(pair.WithRecord(swarmd, pair.Record{Engine: id})); err != nil {
				return err
			}
			if err := tx.Update(n); err != nil {
				return err
			}
			n, _ = tx.Nodes.Get(id)
		}
		return claims.NewIndex(tx.Snapshot).Request(tx.Snapshot, n).Record(tx, &skep.VolumeReport{Volumes: volumes})
	}); err != nil {
		f.tb.Fatal(err)
	}
}

// ExpectRefusal requires a plan with one problem, which contains want.
func ExpectRefusal(t *testing.T, plan *skep.StackPlan, want string) {
	t.Helper()
	if len(plan.Problems) != 1 || !strings.Contains(plan.Problems[0].Message, want) {
		t.Errorf("got the plan %v, want the problem %q", plan, want)
	}
}

// ExpectWarning requires a warning that contains want, or none if want is empty.
func ExpectWarning(t *testing.T, plan *skep.StackPlan, want string) {
	t.Helper()
	var all []string
	for _, c := range plan.Changes {
		all = append(all, c.Warnings...)
	}
	if got := strings.Join(all, "\n"); !strings.Contains(got, want) || (want == "") != (got == "") {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

// EditRecord changes the pairing record of a node.
func (f Fixture) EditRecord(id string, edit func(*pair.Record)) {
	f.tb.Helper()
	if err := f.Store.Update(f.tb.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		record := pair.RecordOf(n)
		edit(&record)
		return tx.Update(pair.WithRecord(n, record))
	}); err != nil {
		f.tb.Fatal(err)
	}
}
