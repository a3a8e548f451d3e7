package apply_test

import (
	"fmt"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/health/status"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
)

func newLoopbackFixture(t *testing.T) stacktest.Fixture {
	f := stacktest.New(t, 1)
	f.Report("n0")
	f.EditRecord("n0", func(r *pair.Record) { r.ServesLoopback = true })
	return f
}

func withLoopbackPort(name string) *skep.StackPart {
	part := stacktest.ServicePart(stacktest.ContainerService(name, "web", 1))
	part.GetService().Spec.Annotations.Labels[state.ComposeLabel] = "true"
	part.GetService().LoopbackPorts = "127.0.0.1:8080:80"
	return part
}

const servedNote = "swarmd serves its loopback ports on n0"

func TestServiceOfAnEarlierReleaseOptsInToLoopbackPorts(t *testing.T) {
	t.Parallel()
	f, web := newLoopbackFixture(t), withLoopbackPort("web")
	spec := web.GetService().Spec
	if _, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: spec}); err != nil {
		t.Fatal(err)
	}
	plan := f.MustPlan(web)
	if stacktest.ExpectWarning(t, plan, "set skep.loopback=true"); plan.GetChanged() {
		t.Errorf("the service changes without the label: %v", plan)
	}
	web = withLoopbackPort("web")
	web.GetService().Spec.Annotations.Labels[state.LoopbackLabel] = "true"
	stacktest.ExpectWarning(t, f.MustPlan(web), servedNote)
}

func TestLoopbackPortNeedsItsGrant(t *testing.T) {
	t.Parallel()
	f := newLoopbackFixture(t)
	for granted, want := range map[string]string{"8080": servedNote, "8081": "ask an admin for the grant of port 8080"} {
		granted := &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}, Grants: &skep.Grants{Ports: []string{granted}}}
		plan, err := f.Plan(rights.With(t.Context(), &rights.Caller{Rights: granted}), f.Request([]*skep.StackPart{withLoopbackPort("web")}))
		if err != nil {
			t.Fatal(err)
		}
		stacktest.ExpectWarning(t, plan, want)
	}
}

func TestServiceWaitsForItsLoopbackPort(t *testing.T) {
	t.Parallel()
	f := newLoopbackFixture(t)
	f.MustApply(withLoopbackPort("web"))
	open := func(service, ports string) state.OpenPorts {
		parsed, err := state.ParseLoopbackPorts(ports)
		if err != nil {
			t.Fatal(err)
		}
		return state.OpenPorts("").With(service, parsed)
	}
	expect := func(what string, want skep.ServiceConvergence_State) {
		t.Helper()
		web, _ := f.Store.Read().Services.Named("web")
		got := status.Service(f.Now(), f.Store.Read(), web)
		if got.State != want || (got.Reason == "") != (want == skep.ServiceConvergence_CONVERGED) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	const port, taken = "127.0.0.1:8080:80", "the loopback port 127.0.0.1:8080 of service %s is not served: free it"
	for what, c := range map[string]struct {
		open    state.OpenPorts
		problem string
		want    skep.ServiceConvergence_State
	}{
		"no report yet":     {"", "", skep.ServiceConvergence_PROGRESSING},
		"an earlier port":   {open("web", "127.0.0.1:8081:80"), "", skep.ServiceConvergence_PROGRESSING},
		"another problem":   {"", "the gossip port is taken", skep.ServiceConvergence_PROGRESSING},
		"taken":             {open("web2", port), fmt.Sprintf(taken, "web"), skep.ServiceConvergence_STALLED},
		"taken for another": {open("web", port), fmt.Sprintf(taken, "web2"), skep.ServiceConvergence_CONVERGED},
	} {
		f.EditRecord("n0d", func(r *pair.Record) { r.OpenPorts, r.Problem = c.open, c.problem })
		expect(what, c.want)
	}
	f.EditRecord("n0", func(r *pair.Record) { *r = pair.Record{} })
	expect("unpaired", skep.ServiceConvergence_STALLED)
}

func TestRenamedServiceInheritsItsLoopbackPort(t *testing.T) {
	t.Parallel()
	f := newLoopbackFixture(t)
	f.MustApply(withLoopbackPort("web"))
	r := f.Request([]*skep.StackPart{withLoopbackPort("site")})
	r.Options.Prune, r.Options.Handover = true, true
	plan, err := f.Plan(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, plan, "it stops before site starts, because both use port 127.0.0.1:8080")
}
