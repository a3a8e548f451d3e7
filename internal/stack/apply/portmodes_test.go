package apply_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/stack/apply"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

// portEdit changes a project whose service web has the entry 8080:80 in ports.
type portEdit = func(*skep.StackService)

func withPort(edits ...portEdit) *skep.StackPart {
	part := stacktest.ServicePart(stacktest.ContainerService("web", "web", 1))
	service := part.GetService()
	service.Spec.Annotations.Labels[state.ComposeLabel] = "true"
	service.Spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
	service.PortModes = &skep.PortModes{Unset: []string{"8080:80/tcp"}}
	for _, edit := range edits {
		edit(service)
	}
	return part
}

func receivePorts(f stacktest.Fixture, part *skep.StackPart) (*apply.Request, error) {
	r := f.Request([]*skep.StackPart{part})
	return r, r.SupplyPortModes(f.Store.Read())
}

func describePorts(spec *api.ServiceSpec) string {
	var words []string
	for _, p := range spec.Endpoint.Ports {
		words = append(words, p.PublishMode.String())
	}
	if state.NamesIngress(spec) {
		words = append(words, "named")
	}
	return strings.TrimSpace(fmt.Sprint(strings.Join(words, " "), " ", state.DefaultPortsOf(spec.Task)))
}

func TestPortModes(t *testing.T) {
	t.Parallel()
	newImage := func(s *skep.StackService) { s.Spec.Task.GetContainer().Image = "web:2" }
	newTarget := func(s *skep.StackService) {
		s.Spec.Endpoint.Ports[0].TargetPort, s.PortModes.Unset = 81, []string{"8080:81/tcp"}
	}
	replicas := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	startFirst := func(s *skep.StackService) { s.Spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST} }
	ingress := func(s *skep.StackService) { s.PortModes.Unset = nil }
	host := func(s *skep.StackService) { ingress(s); s.Spec.Endpoint.Ports[0].PublishMode = api.PortConfig_HOST }
	secondPort := func(mode api.PortConfig_PublishMode, target uint32) portEdit {
		return func(s *skep.StackService) {
			s.Spec.Endpoint.Ports = append(s.Spec.Endpoint.Ports, &api.PortConfig{PublishedPort: 9090, TargetPort: target, PublishMode: mode})
		}
	}
	ipv4Only := func(s *skep.StackService) { s.PortModes.Ipv4Only = s.PortModes.Unset }
	stackFile := func(s *skep.StackService) { delete(s.Spec.Annotations.Labels, state.ComposeLabel) }
	withoutModes := func(s *skep.StackService) { s.PortModes = nil }
	withoutIPVS := func(s *skep.StackService) {
		s.Spec.Annotations.Labels[state.SuppliedDNSRRLabel] = "true"
		s.Spec.Endpoint.Mode, s.Spec.Endpoint.Ports[0].PublishMode = api.EndpointSpec_DNSRR, api.PortConfig_HOST
	}
	renamed := func(s *skep.StackService) { s.Spec.Annotations.Name = "site" }
	type files = []portEdit
	for name, c := range map[string]struct {
		machines int
		// earlier is what release 0.12.0 has deployed, if it is not nil.
		earlier files
		deploys []files
		want    string // the result of describePorts, or the start of a loss or of the end of a problem
	}{
		"new":                        {2, nil, []files{{}}, "HOST all"},
		"replicas":                   {2, nil, []files{{replicas}}, "loss: port 8080 would be in the routing mesh"},
		"start-first":                {2, nil, []files{{startFirst}}, "loss: port 8080 would be in the routing mesh"},
		"replicas that are deployed": {2, files{replicas}, []files{{replicas, newImage}}, "INGRESS"},
		"mode: ingress":              {2, nil, []files{{ingress}}, "INGRESS named"},
		"mode: host":                 {2, nil, []files{{host}}, "HOST"},
		"beside mode: host":          {2, nil, []files{{secondPort(api.PortConfig_HOST, 90)}}, "HOST HOST 8080:80/tcp"},
		"beside mode: ingress":       {2, nil, []files{{secondPort(api.PortConfig_INGRESS, 90)}}, "HOST INGRESS named all"},
		"only IPv4":                  {1, nil, []files{{ipv4Only}, {withoutModes, newImage}}, "HOST 0.0.0.0:8080:80/tcp"},
		"a stack file":               {2, nil, []files{{stackFile}}, "INGRESS"},
		"mode: host is removed":      {2, nil, []files{{host}, {}}, "HOST all"},
		"replicas are added":         {2, nil, []files{{}, {replicas}}, "loss: port 8080 would be in the routing mesh, because it has several"},
		"start-first is added":       {2, nil, []files{{}, {startFirst}}, "loss: port 8080 would be in the routing mesh, because it has order"},
		"replicas in the mesh":       {2, nil, []files{{}, {replicas, ingress}}, "INGRESS"},
		"renamed":                    {2, nil, []files{{}, {renamed}}, "problem: port 8080/tcp is already in use by service web"},
		"twice without swarmd":       {1, nil, []files{{secondPort(api.PortConfig_HOST, 80)}}, "problem: its port 80/tcp cannot have several host ports"},
		"twice in a stack file":      {1, nil, []files{{host, secondPort(api.PortConfig_HOST, 80), stackFile}}, "problem: its port 80/tcp has several host ports"},
		"upgraded and unchanged":     {1, files{}, []files{{}}, "INGRESS"},
		"upgraded and replaced":      {1, files{}, []files{{newImage}, {newImage}}, "HOST all"},
		"upgraded with a new port":   {1, files{}, []files{{secondPort(api.PortConfig_HOST, 90)}}, "HOST HOST 8080:80/tcp"},
		"several machines":           {2, files{}, []files{{newImage, newTarget}}, "INGRESS"},
		"several, and mode: host":    {2, files{}, []files{{host}}, "HOST"},
		"an old host port":           {1, files{withoutIPVS}, []files{{withoutIPVS, newImage}}, "HOST"},
		"old client, new port":       {1, nil, []files{{withoutModes}}, "HOST all"},
		"old client, host port":      {1, nil, []files{{}, {withoutModes, newImage}}, "HOST all"},
		"old client, mesh port":      {1, files{}, []files{{withoutModes, newImage}}, "INGRESS"},
		"old client, mode: ingress":  {1, nil, []files{{ingress}, {withoutModes, newImage}}, "INGRESS named"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := withIngressNetwork(t, c.machines)
			if c.earlier != nil {
				f.MustApply(withPort(append(c.earlier, withoutModes)...))
			}
			if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
				t.Fatal(err)
			}
			var got string
			for _, edits := range c.deploys {
				got = deployPorts(t, f, withPort(edits...))
			}
			isRefusal := strings.Contains(c.want, ": ")
			if got != c.want && (!isRefusal || !strings.HasPrefix(got, c.want)) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func withIngressNetwork(t *testing.T, machines int) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, machines)
	ingress := &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true}
	if _, err := f.Control(f.Store).CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: ingress}); err != nil {
		t.Fatal(err)
	}
	return f
}

// deployPorts also checks that the leader would recognize the same request after it has written the service.
func deployPorts(t *testing.T, f stacktest.Fixture, part *skep.StackPart) string {
	t.Helper()
	r, err := receivePorts(f, part)
	if err != nil {
		t.Fatal(err)
	}
	plan := f.MustPlan(r.Parts...)
	if len(plan.Problems) > 0 {
		return "problem: " + plan.Problems[0].Message
	}
	if len(plan.Losses) > 0 {
		return "loss: " + plan.Losses[0].Message
	}
	f.MustApply(r.Parts...)
	if again, err := receivePorts(f, part); err != nil || !proto.Equal(again.Parts[0], r.Parts[0]) {
		t.Errorf("the repeated request became %v (%v), and the first %v", again.Parts[0], err, r.Parts[0])
	}
	web, _ := f.Store.Read().Services.Named("web")
	return describePorts(web.Spec)
}

func TestPortModesWaitForEveryManager(t *testing.T) {
	t.Parallel()
	if got := deployPorts(t, withIngressNetwork(t, 1), withPort()); got != "INGRESS" {
		t.Errorf("got %q", got)
	}
}

func TestTwoServicesKeepTheHostPortThatTheyShare(t *testing.T) {
	t.Parallel()
	f := withIngressNetwork(t, 2)
	if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
		t.Fatal(err)
	}
	second := func(s *skep.StackService) { s.Spec.Annotations.Name = "second" }
	onHost := func(s *skep.StackService) {
		s.PortModes, s.Spec.Endpoint.Ports[0].PublishMode = nil, api.PortConfig_HOST
	}
	receive := func() error {
		return f.Request([]*skep.StackPart{withPort(), withPort(second)}).SupplyPortModes(f.Store.Read())
	}
	if receive() == nil {
		t.Error("two new services got the same port")
	}
	f.MustApply(withPort(onHost), withPort(onHost, second))
	if err := receive(); err != nil {
		t.Error(err)
	}
}
