package apply_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/images/registry"
	"skep/internal/project/compose"
	"skep/internal/stack/apply"
	"skep/internal/stack/stacktest"
	"skep/model"
)

func TestMalformedStacksAreRejected(t *testing.T) {
	t.Parallel()
	foreign := stacktest.ContainerService("web", "web", 1)
	foreign.Annotations.Labels = nil
	var many, large []*skep.StackPart
	for i := range compose.MaxObjects + 1 {
		many = append(many, stacktest.SecretPart(fmt.Sprint("s", i), "x"))
	}
	for i := range 17 {
		large = append(large, stacktest.SecretPart(fmt.Sprint("s", i), strings.Repeat("x", 4<<20)))
	}
	for _, test := range []struct {
		want  string
		parts []*skep.StackPart
	}{
		{"unexpected part", []*skep.StackPart{{}}},
		{"does not belong", []*skep.StackPart{stacktest.ServicePart(nil)}},
		{"does not belong", []*skep.StackPart{stacktest.ServicePart(foreign)}},
		{"declared twice", []*skep.StackPart{stacktest.SecretPart("a", "1"), stacktest.SecretPart("a", "2")}},
		{"too large", many},
		{"too large", large},
	} {
		if _, err := stacktest.ReceiveParts(test.parts...); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
	if _, err := apply.Receive(func() (*skep.StackPart, error) { return nil, io.EOF }); model.KindOf(err) != model.Invalid {
		t.Errorf("an empty stream: %v", err)
	}
}

func TestNewCredentialsRestartNothing(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	stack := func(login string) []*skep.StackPart {
		web, job := stacktest.ContainerService("web", "web", 2), stacktest.ContainerService("job", "job", 0)
		job.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
		if login != "" {
			options := &api.ContainerSpec_PullOptions{RegistryAuth: base64.URLEncoding.EncodeToString([]byte(login))}
			web.Task.GetContainer().PullOptions, job.Task.GetContainer().PullOptions = options, options
		}
		return []*skep.StackPart{stacktest.ServicePart(web), stacktest.ServicePart(job)}
	}
	f.MustApply(stack(`{"username":"a","password":"1"}`)...)
	for _, same := range []string{"", `{"password":"1","username":"a","serveraddress":"hub"}`} {
		if plan := f.MustPlan(stack(same)...); plan.GetChanged() {
			t.Errorf("the login %q changes %v", same, plan)
		}
	}
	changes := f.MustPlan(stack(`{"username":"a","password":"2"}`)...).Changes
	if web, job := changes[0], changes[1]; web.Action != skep.StackChange_UPDATE || len(web.Replaced) > 0 || web.Fields[0].GetNew() != redact.Hidden || job.Action != skep.StackChange_NONE {
		t.Errorf("a new password changes %v", changes)
	}
	f.MustApply(stack(`{"username":"a","password":"2"}`)...)
	for s := range f.Store.Read().Services.All() {
		login, _ := registry.ParseLogin(s.Spec.Task.GetContainer().PullOptions.RegistryAuth)
		if login.Password != "2" || s.PreviousSpec != nil || s.JobStatus.GetJobIteration().GetIndex() != 0 {
			t.Errorf("a new password must be stored without a new version or run: %v", s)
		}
	}
}

func TestEquivalentEncodingKeepsTasks(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	stored, sent := stacktest.ContainerService("web", "web", 2), stacktest.ContainerService("web", "web", 3)
	stored.Task.GetContainer().Env, sent.Task.GetContainer().Env = []string{"B=2", "A=1"}, []string{"A=1", "B=2"}
	stored.Task.Resources, stored.Task.GetContainer().DnsConfig = &api.ResourceRequirements{}, &api.ContainerSpec_DNSConfig{}
	sent.Task.Placement = &api.Placement{MaxReplicas: 5}
	f.MustApply(stacktest.ServicePart(stored))
	if c := f.MustPlan(stacktest.ServicePart(sent)).Changes[0]; len(c.Fields) != 2 || len(c.Replaced) > 0 || c.Started != 1 {
		t.Errorf("got %v, want only one more task", c)
	}
}

func TestPortOrderReplacesNoTask(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	udp := &api.PortConfig{PublishedPort: 53, TargetPort: 53, Protocol: api.PortConfig_UDP, PublishMode: api.PortConfig_HOST}
	tcp := &api.PortConfig{PublishedPort: 53, TargetPort: 53, PublishMode: api.PortConfig_HOST}
	dns := func(name string, ports ...*api.PortConfig) *api.ServiceSpec {
		spec := stacktest.ContainerService(name, "dns", 0)
		spec.Endpoint = &api.EndpointSpec{Ports: ports}
		return spec
	}
	expectOrder := func(name string, want ...*api.PortConfig) {
		t.Helper()
		stored, _ := f.Store.Read().Services.Named(name)
		if got := stored.GetSpec().GetEndpoint(); !proto.Equal(got, &api.EndpointSpec{Ports: want}) {
			t.Errorf("%s has the ports %v, want %v", name, got, want)
		}
	}
	// An older client stored this order.
	if _, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: dns("app_old", udp, tcp)}); err != nil {
		t.Fatal(err)
	}
	reordered := dns("app_old", tcp, udp)
	if change := f.MustPlan(stacktest.ServicePart(reordered)).Changes[0]; change.Action != skep.StackChange_NONE {
		t.Errorf("got %v, want no change", change)
	}
	reordered.Annotations.Labels["tier"] = "dns"
	f.MustApply(stacktest.ServicePart(reordered), stacktest.ServicePart(dns("app_new", udp, tcp)))
	expectOrder("app_old", udp, tcp)
	expectOrder("app_new", tcp, udp)
}

func TestVersionsOfAProcessSecretWithALongName(t *testing.T) {
	t.Parallel()
	f, name := stacktest.New(t, 0), strings.Repeat("n", 64)
	payload, err := anypb.New(&skep.ProcessSpec{Command: "run", Secrets: []*skep.FileReference{{Name: name}}})
	if err != nil {
		t.Fatal(err)
	}
	spec := stacktest.ContainerService("web", "", 0)
	spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}
	taken := stacktest.SecretPart(name[:61]+".v2", "unrelated")
	f.MustApply(stacktest.SecretPart(name, "1"), taken, stacktest.ServicePart(spec))
	p, err := model.Process(f.MustApply(stacktest.SecretPart(name, "2"), taken, stacktest.ServicePart(spec)).Services[0].Spec.Task)
	if err != nil || p.Secrets[0].Name != name[:61]+".v3" || model.FileTarget(p.Secrets[0]) != name {
		t.Errorf("got %v, %v; want the next free name under the old path", p, err)
	}
	if plan := f.MustPlan(stacktest.SecretPart(name, "2"), taken, stacktest.ServicePart(spec)); plan.GetChanged() {
		t.Errorf("changes remain: %v", plan)
	}
}

func TestClientWithoutHandoverPrunesFirst(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(stacktest.ServicePart(stacktest.ContainerService("old", "web", 1)))
	r := f.Request([]*skep.StackPart{stacktest.ServicePart(stacktest.ContainerService("new", "web", 1))})
	r.Options.Prune = true
	response, err := f.NewDeployment(r, f.Store).Apply(t.Context())
	if err != nil || response.Changes[0].Action != skep.StackChange_REMOVE || len(response.Services) != 1 {
		t.Errorf("got %v, %v", response, err)
	}
}
