package deployserver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// reloadCase is a deploy that replaces the task of home_hub, which has no virtual IP, behind home_nginx.
type reloadCase struct {
	hub, nginx                  *api.ServiceSpec
	network                     *api.NetworkSpec
	created, kept, nginxRestart bool
	before, after               string
}

func (c *reloadCase) onBridge(n state.LocalNetwork, before, after string) {
	c.hub.Task.Networks = nil
	n.Name = "proxy"
	state.SetHostSettings(c.hub.Task.GetContainer(), state.HostSettings{Networks: []state.LocalNetwork{n}})
	c.before, c.after = before, after
}

func (c *reloadCase) advice(t *testing.T) string {
	t.Helper()
	began := time.Unix(1000, 0)
	var now time.Time
	swarm := store.NewLocal(store.Config{Now: func() time.Time { return now }})
	create := func(late bool, o store.Object) error {
		now = began.Add(-time.Minute)
		if late {
			now = began.Add(time.Minute)
		}
		if task, ok := o.(*api.Task); ok {
			task.Status = &api.TaskStatus{State: api.TaskState_RUNNING, AppliedAt: timestamppb.New(now)}
		}
		return swarm.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) })
	}
	taskOf := func(id string) *api.Task {
		return &api.Task{Id: id + "1", ServiceId: id, NodeId: "node", DesiredState: api.TaskState_RUNNING}
	}
	err := errors.Join(
		create(false, &api.Node{Id: "node", Status: &api.NodeStatus{State: api.NodeStatus_READY}}),
		create(false, &api.Network{Id: "net", Spec: c.network, DriverState: &api.Driver{Name: model.OverlayDriver}}),
		create(false, &api.Service{Id: "nginx", Spec: c.nginx}), create(c.nginxRestart, taskOf("nginx")),
		create(c.created, &api.Service{Id: "hub", Spec: c.hub}), create(!c.kept, taskOf("hub")),
	)
	if err != nil {
		t.Fatal(err)
	}
	d := &skep.StackDeploy{Stack: "home", StartedAt: timestamppb.New(began), LocalAddresses: map[string]string{"home_hub": c.before}}
	return reloadAdvice(swarm.Read(), d, replacedWithoutVirtualIP(swarm.Read(), d), map[string]string{"home_hub": c.after})
}

func TestReloadAdvice(t *testing.T) {
	t.Parallel()
	specOf := func(name string, endpoint *api.EndpointSpec) *api.ServiceSpec {
		return &api.ServiceSpec{
			Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: "home"}}, Endpoint: endpoint,
			Task: &api.TaskSpec{
				Runtime:  &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "image"}},
				Networks: []*api.NetworkAttachmentConfig{{Target: "net"}},
			},
		}
	}
	const changed, unsure = "the address of home_hub has changed", "the address of home_hub may have changed"
	external, declared := state.LocalNetwork{}, state.LocalNetwork{Definition: &state.NetworkDefinition{Driver: "bridge"}}
	for name, row := range map[string]struct {
		change func(*reloadCase)
		want   string
	}{
		"behind nginx":           {func(*reloadCase) {}, changed},
		"its task stays":         {func(c *reloadCase) { c.kept = true }, ""},
		"it is new":              {func(c *reloadCase) { c.created = true }, ""},
		"a virtual IP":           {func(c *reloadCase) { c.hub.Endpoint = nil }, ""},
		"Traefik routes to it":   {func(c *reloadCase) { c.hub.Annotations.Labels["traefik.enable"] = "true" }, ""},
		"nginx has restarted":    {func(c *reloadCase) { c.nginxRestart = true }, ""},
		"no neighbour is public": {func(c *reloadCase) { c.nginx.Endpoint = nil }, ""},
		"an attachable network":  {func(c *reloadCase) { c.nginx.Endpoint, c.network.Attachable = nil, true }, changed},
		"same address on bridge": {func(c *reloadCase) { c.onBridge(external, "172.18.0.2", "172.18.0.2") }, ""},
		"new address on bridge":  {func(c *reloadCase) { c.onBridge(external, "172.18.0.2", "172.18.0.3") }, changed},
		"its node is silent":     {func(c *reloadCase) { c.onBridge(external, "172.18.0.2", "") }, unsure},
		"a static address":       {func(c *reloadCase) { c.onBridge(state.LocalNetwork{IPv4Address: "172.18.0.2"}, "", "") }, ""},
		"it comes from Compose":  {func(c *reloadCase) { c.onBridge(external, "", "172.18.0.2"); c.created = true }, "if Compose has run home_hub until now"},
		"new on its own bridge":  {func(c *reloadCase) { c.onBridge(declared, "", "172.18.0.2"); c.created = true }, ""},
	} {
		c := &reloadCase{
			hub:     specOf("home_hub", &api.EndpointSpec{Mode: api.EndpointSpec_DNSRR}),
			nginx:   specOf("home_nginx", &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80}}}),
			network: &api.NetworkSpec{Annotations: &api.Annotations{Name: "home_default"}},
		}
		row.change(c)
		if got, _, _ := strings.Cut(c.advice(t), " reload any proxy"); strings.TrimRight(got, ":,") != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}
