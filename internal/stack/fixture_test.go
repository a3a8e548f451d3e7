package stack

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
	"skep/internal/access"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/rpc/controlapi"
	"skep/store"
	"skep/template"
)

// fixture is a planner over a store with ready nodes. cli tests stacks on whole swarms.
type fixture struct {
	*Planner
	tb testing.TB
}

// newFixture returns a swarm whose nodes are named n0, n1 and so on.
func newFixture(tb testing.TB, nodes int) fixture {
	tb.Helper()
	s := store.NewLocal(store.Config{Freeze: true})
	control := controlapi.New(controlapi.Config{Store: s, CheckTemplates: template.Check, NewID: func() string { return model.NewID(rand.Reader) }})
	for i := range nodes {
		n := &api.Node{Id: fmt.Sprint("n", i), Spec: &api.NodeSpec{Membership: api.NodeSpec_ACCEPTED}, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{}}
		if err := s.Update(tb.Context(), func(tx *store.Tx) error { return tx.Create(n) }); err != nil {
			tb.Fatal(err)
		}
	}
	return fixture{&Planner{Store: s, Now: time.Now, Control: func(over *store.Store) api.ControlServer { return control.WithStore(over) }}, tb}
}

// named returns the annotations of an object of the stack "app".
func named(name string) *api.Annotations {
	return &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: "app"}}
}

// containerService returns a replicated service of the stack "app".
func containerService(name, image string, replicas uint64) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: named(name),
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
	}
}

// servicePart returns a service as a client sends it.
func servicePart(spec *api.ServiceSpec) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Service{Service: &skep.StackService{Spec: spec}}}
}

// secretPart returns a secret of the stack "app".
func secretPart(name, data string) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Secret{Secret: &api.SecretSpec{Annotations: named(name), Data: []byte(data)}}}
}

// configPart returns a config of the stack "app".
func configPart(name, data string) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Config{Config: &api.ConfigSpec{Annotations: named(name), Data: []byte(data)}}}
}

// receiveParts receives the stack "app" with all its services selected.
func receiveParts(parts ...*skep.StackPart) (*request, error) {
	options := &skep.StackOptions{Name: "app", Collect: true}
	for _, p := range parts {
		options.Services = append(options.Services, p.GetService().GetSpec().GetAnnotations().GetName())
	}
	parts = append([]*skep.StackPart{{Part: &skep.StackPart_Options{Options: options}}}, parts...)
	return receive(func() (*skep.StackPart, error) {
		if len(parts) == 0 {
			return nil, io.EOF
		}
		defer func() { parts = parts[1:] }()
		return proto.CloneOf(parts[0]), nil
	})
}

// request is receiveParts for a valid stack.
func (f fixture) request(parts []*skep.StackPart) *request {
	f.tb.Helper()
	r, err := receiveParts(parts...)
	if err != nil {
		f.tb.Fatal(err)
	}
	return r
}

// mustPlan plans a stack.
func (f fixture) mustPlan(parts ...*skep.StackPart) *skep.StackPlan {
	f.tb.Helper()
	plan, err := f.plan(f.tb.Context(), f.request(parts))
	if err != nil {
		f.tb.Fatal(err)
	}
	return plan
}

// mustApply also runs the new tasks, or completes them if they belong to a job.
func (f fixture) mustApply(parts ...*skep.StackPart) *skep.ApplyStackResponse {
	f.tb.Helper()
	sim := newDryRun(f.Store.Read(), time.Now())
	defer sim.close()
	response, err := f.deploymentOf(f.request(parts), sim.store).apply(f.tb.Context())
	for _, s := range response.GetServices() {
		sim.follow(s.Id, false)
	}
	if err == nil {
		err = sim.settle(f.tb.Context())
	}
	if err != nil {
		f.tb.Fatal(err)
	}
	f.Store = sim.store
	return response
}

// mustRecord records a revision as the user "ci", and returns its number.
func (f fixture) mustRecord(id string, parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	r := f.request(parts)
	r.options.Record = &skep.StackRecord{Id: id}
	number, err := f.record(access.With(f.tb.Context(), access.Admin("ci")), r)
	if err != nil {
		f.tb.Fatal(err)
	}
	return number
}

// mustDeploy records and applies a stack, and returns the number of its revision.
func (f fixture) mustDeploy(parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	number := f.mustRecord(rand.Text(), parts...)
	f.mustApply(parts...)
	return number
}

// report pairs a node unless it is paired, and records that it has these volumes.
func (f fixture) report(id string, volumes ...*skep.ReportedVolume) {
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

// expectRefusal requires a plan with one problem, which contains want.
func expectRefusal(t *testing.T, plan *skep.StackPlan, want string) {
	t.Helper()
	if len(plan.Problems) != 1 || !strings.Contains(plan.Problems[0].Message, want) {
		t.Errorf("got the plan %v, want the problem %q", plan, want)
	}
}

// expectWarning requires a warning that contains want, or none if want is empty.
func expectWarning(t *testing.T, plan *skep.StackPlan, want string) {
	t.Helper()
	var all []string
	for _, c := range plan.Changes {
		all = append(all, c.Warnings...)
	}
	if got := strings.Join(all, "\n"); !strings.Contains(got, want) || (want == "") != (got == "") {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

// editRecord changes the pairing record of a node.
func (f fixture) editRecord(id string, edit func(*pair.Record)) {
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
