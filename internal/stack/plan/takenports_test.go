package plan_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

type holders = []*skep.PortHolder

// withHolders returns a swarm of the paired nodes n0 and n1. One that is not in byNode does not answer.
func withHolders(t *testing.T, byNode map[string]holders) stacktest.Fixture {
	t.Helper()
	f := withIngress(t)
	for _, id := range []string{"n0", "n1"} {
		f.Report(id)
		f.EditRecord(id, func(r *pair.Record) {
			r.ServesLoopback = true
			r.Needs.Met = state.NeedSetOf(onAddress().Needs())
		})
	}
	f.Ask = func(_ context.Context, m pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
		found, answers := byNode[m.Engine.Id]
		if !answers || len(request.GetHost().GetSurvey().GetPorts()) == 0 {
			return nil, errors.New("no answer")
		}
		reply := &skep.NodeHostReply{PortHolders: found, Addresses: []string{"192.0.2.1", "192.0.2.2"}}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Host{Host: reply}}, nil
	}
	return f
}

func onAddress() state.HostSettings {
	return state.HostSettings{Ports: []state.HostPort{{Address: "192.0.2.1", Published: "8053", Target: 3000, Protocol: "tcp"}}}
}

func resolver(address string) *skep.PortHolder {
	return &skep.PortHolder{Address: address, Port: 8053, Protocol: "tcp", Program: "resolver"}
}

// portRemarks returns the problems and the warnings about taken ports.
func portRemarks(plan *skep.StackPlan) (problems, warnings string) {
	for _, p := range plan.Problems {
		problems += p.Message
	}
	for _, c := range plan.Changes {
		for _, text := range c.Warnings {
			if strings.Contains(text, "already has") {
				warnings += text
			}
		}
	}
	return problems, warnings
}

func TestTakenPorts(t *testing.T) {
	t.Parallel()
	everywhere := func(found ...*skep.PortHolder) map[string]holders {
		return map[string]holders{"n0": found, "n1": found}
	}
	ofProject := func(project string) *skep.PortHolder {
		return &skep.PortHolder{Address: "0.0.0.0", Port: 8053, Protocol: "tcp", Container: project + "-web-1", ComposeProject: project}
	}
	onN0 := func(s *skep.StackService) {
		s.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n0"}}
	}
	hostMode := func(s *skep.StackService) { s.Spec.Endpoint.Ports[0].PublishMode = api.PortConfig_HOST }
	loopback := func(s *skep.StackService) { s.Spec.Endpoint, s.LoopbackPorts = nil, "127.0.0.1:8053:3000" }
	oneAddress := func(s *skep.StackService) {
		s.Spec.Endpoint, s.HostSettingsComplete = nil, true
		state.SetHostSettings(s.Spec.Task.GetContainer(), onAddress())
		onN0(s)
	}
	replicas := func(n uint64) func(*skep.StackService) {
		return func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = n }
	}
	type edits = []func(*skep.StackService)
	const onBoth = "the program resolver already has port 8053/tcp on n0, and the program resolver already has port 8053/tcp on n1; "
	local, all := resolver("127.0.0.53"), resolver("0.0.0.0")
	for name, c := range map[string]struct {
		holders              map[string]holders
		edits                edits
		deployed             *skep.StackPart
		rollback, restricted bool
		problem, warning     string
	}{
		"on every node":     {holders: everywhere(local), problem: onBoth + "to use only the machine's own address, write 192.0.2.1:8053:3000 in"},
		"on two addresses":  {holders: everywhere(local, resolver("192.0.2.1")), problem: "write 192.0.2.2:8053:3000 in"},
		"on all addresses":  {holders: everywhere(all), problem: onBoth + "stop what"},
		"several replicas":  {holders: everywhere(local), edits: edits{replicas(2)}, problem: onBoth + "stop what"},
		"no replicas":       {holders: everywhere(local), edits: edits{replicas(0)}, warning: onBoth},
		"another project":   {holders: everywhere(ofProject("blog")), problem: "the container blog-web-1 already has"},
		"its own container": {holders: everywhere(ofProject("app"))},
		"another protocol":  {holders: everywhere(&skep.PortHolder{Address: "::", Port: 8053, Protocol: "udp", Program: "resolver"})},
		"an unknown owner":  {holders: everywhere(&skep.PortHolder{Address: "::", Port: 8053, Protocol: "tcp"}), warning: "another program"},
		"a deploy user":     {holders: everywhere(local), restricted: true, problem: "another program already has port 8053/tcp on n1; stop what"},

		"on one of two nodes":       {holders: map[string]holders{"n0": {local}, "n1": nil}, warning: "on n0; stop what"},
		"a silent node":             {holders: map[string]holders{"n0": {local}}, warning: "on n0; stop what"},
		"no node answers":           {},
		"on its only node":          {holders: map[string]holders{"n0": {local}}, edits: edits{onN0}, problem: "on n0; to use"},
		"the mesh on another node":  {holders: map[string]holders{"n1": {local}}, edits: edits{onN0}, warning: "on n1"},
		"host mode on another node": {holders: map[string]holders{"n1": {local}}, edits: edits{onN0, hostMode}},

		"a free loopback address":  {holders: everywhere(local), edits: edits{loopback}},
		"a taken loopback address": {holders: everywhere(resolver("127.0.0.1")), edits: edits{loopback}, problem: "on n0; stop what"},
		"a free address":           {holders: everywhere(local), edits: edits{oneAddress}},
		"a taken address":          {holders: everywhere(all), edits: edits{oneAddress}, problem: "on n0; stop what"},

		"a rollback": {holders: everywhere(local), rollback: true, warning: onBoth},
		"a stack file": {
			holders: everywhere(local), warning: onBoth,
			edits: edits{func(s *skep.StackService) { delete(s.Spec.Annotations.Labels, state.ComposeLabel) }},
		},
		"published already":       {holders: everywhere(local), deployed: publishing("app_web", 8053)},
		"from another service":    {holders: everywhere(local), deployed: publishing("app_old", 8053)},
		"in place of another one": {holders: everywhere(local), deployed: publishing("app_web", 8054), problem: onBoth},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := withHolders(t, c.holders)
			if c.deployed != nil {
				f.MustApply(c.deployed)
			}
			web := publishing("app_web", 8053)
			for _, edit := range c.edits {
				edit(web.GetService())
			}
			r := f.Request([]*skep.StackPart{web})
			r.Options.Prune, r.Options.Handover, r.Options.Rollback = true, true, c.rollback
			ctx := t.Context()
			if c.restricted {
				ctx = rights.With(ctx, &rights.Caller{UserID: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}})
			}
			plan, err := f.Plan(ctx, r)
			if err != nil {
				t.Fatal(err)
			}
			problem, warning := portRemarks(plan)
			matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
			if !matches(problem, c.problem) || !matches(warning, c.warning) {
				t.Errorf("got the problem %q and the warning %q, want %q and %q", problem, warning, c.problem, c.warning)
			}
			if _, err := f.PredictValid(ctx, r); (err != nil) != (c.problem != "") {
				t.Errorf("a deploy got the error %v", err)
			}
		})
	}
}

func TestPortIsTakenOnTheNodeWithTheData(t *testing.T) {
	t.Parallel()
	byNode := map[string]holders{}
	f := withHolders(t, byNode)
	database := func(ports ...uint32) *skep.StackPart {
		part := publishing("app_db", ports...)
		spec := part.GetService().Spec
		spec.Annotations.Labels[state.LocalDataLabel] = string(state.LocalDataHold)
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_data", Target: "/data"}}
		return part
	}
	id := f.MustApply(database()).Services[0].Id
	for task := range f.Store.Read().TasksOf(id) {
		byNode[task.NodeId] = holders{resolver("0.0.0.0")}
	}
	stacktest.ExpectRefusal(t, f.MustPlan(database(8053)), "already has port 8053/tcp")
}

func TestPortOfAnotherStack(t *testing.T) {
	t.Parallel()
	on := func(node, name string) *skep.StackPart {
		part := publishing(name, 8053)
		part.GetService().Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==" + node}}
		return part
	}
	for name, test := range map[string]struct {
		mode    api.PortConfig_PublishMode
		node    string
		refused bool
	}{
		"the mesh, from another node": {api.PortConfig_INGRESS, "n1", true},
		"host mode on the same node":  {api.PortConfig_HOST, "n0", true},
		"host mode on another node":   {api.PortConfig_HOST, "n1", false},
	} {
		f := withHolders(t, map[string]holders{"n0": nil, "n1": nil})
		other := on(test.node, "blog_web").GetService().Spec
		other.Annotations.Labels[model.StackLabel] = "blog"
		other.Endpoint.Ports[0].PublishMode = test.mode
		if _, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: other}); err != nil {
			t.Fatal(name, err)
		}
		setStopped(t, f, "blog_web", false)
		web := on("n0", "app_web")
		web.GetService().Spec.Endpoint, web.GetService().LoopbackPorts = nil, "127.0.0.1:8053:3000"
		problems, _ := portRemarks(f.MustPlan(web))
		if strings.Contains(problems, "the container of service blog_web already has port 8053/tcp on n0") != test.refused {
			t.Errorf("%s: got %q", name, problems)
		}
		setStopped(t, f, "blog_web", true)
		if problems, _ := portRemarks(f.MustPlan(web)); problems != "" {
			t.Errorf("%s: beside a stopped service, got %q", name, problems)
		}
	}
}
