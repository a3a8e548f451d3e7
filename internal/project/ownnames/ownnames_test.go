package ownnames

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// project has the service shop_db, with a task on the ingress network, back and front.
type project struct {
	spec   *api.ServiceSpec
	task   *api.Task
	node   *api.Node
	others []*api.ServiceSpec
}

func newProject() *project {
	attachment := func(name, address string, aliases ...string) *api.NetworkAttachment {
		spec := &api.NetworkSpec{Annotations: &api.Annotations{Name: name}, Ingress: name == "ingress"}
		return &api.NetworkAttachment{Network: &api.Network{Id: name + "-id", Spec: spec}, Addresses: []string{address}, Aliases: aliases}
	}
	spec := specOn("shop_db", "back-id", "db")
	overlay := &api.PluginDescription{Type: "Network", Name: model.OverlayDriver}
	return &project{
		spec: spec,
		node: &api.Node{Id: "node", Description: &api.NodeDescription{
			Hostname: "one", Engine: &api.EngineDescription{Plugins: []*api.PluginDescription{overlay}},
		}},
		task: &api.Task{
			Id: "task", ServiceId: "service", NodeId: "node", Slot: 1, Spec: spec.Task, ServiceAnnotations: spec.Annotations,
			Networks: []*api.NetworkAttachment{
				attachment("ingress", "10.0.0.2/24"), attachment("back", "10.0.1.2/24", "db"), attachment("front", "10.0.2.2/24", "data", "db"),
			},
		},
	}
}

func specOn(name, network string, aliases ...string) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{state.ComposeLabel: "true"}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		Task: &api.TaskSpec{
			Runtime:  &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "image"}},
			Networks: []*api.NetworkAttachmentConfig{{Target: network, Aliases: aliases}},
		},
	}
}

func (p *project) container() *api.ContainerSpec { return p.spec.Task.GetContainer() }

// hosts assigns the task, and returns the entries that its node gets.
func (p *project) hosts(t *testing.T) []string {
	t.Helper()
	swarm := store.NewLocal(store.Config{Now: time.Now})
	for _, o := range []store.Object{p.node, &api.Service{Id: "service", Spec: p.spec}} {
		if err := swarm.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
			t.Fatal(err)
		}
	}
	declared := len(p.container().Hosts)
	Assign(swarm.Read(), p.task, slices.Values(append(p.others, p.spec)))
	sent := Apply(p.task)
	if len(p.container().Hosts) != declared {
		t.Error("the stored spec has changed")
	}
	return sent.Spec.GetContainer().Hosts
}

func TestEntries(t *testing.T) {
	t.Parallel()
	const usual = "10.0.1.2 db, 10.0.1.2 shop_db, 10.0.2.2 data"
	for name, c := range map[string]struct {
		change func(*project)
		want   string
	}{
		"each name once": {func(*project) {}, usual},
		"the replica's host name first": {
			func(p *project) { p.task.Networks = p.task.Networks[:2]; state.SetHostName(p.task, "skep-1") },
			"10.0.1.2 skep-1, 10.0.1.2 db, 10.0.1.2 shop_db",
		},
		"a host name with a template": {
			func(p *project) { p.task.Networks = p.task.Networks[:2]; p.container().Hostname = "{{.Node.Hostname}}" },
			"10.0.1.2 one, 10.0.1.2 db, 10.0.1.2 shop_db",
		},
		"extra_hosts": {
			func(p *project) { p.container().Hosts = []string{"192.0.2.1 DB"} },
			"192.0.2.1 DB, 10.0.1.2 shop_db, 10.0.2.2 data",
		},
		"an alias of a stored service": {
			func(p *project) { p.others = append(p.others, specOn("blog_db", "back-id", "db")) },
			"10.0.1.2 shop_db, 10.0.2.2 data, 10.0.2.2 db",
		},
		"an alias of a declared service": {
			func(p *project) { p.others = append(p.others, specOn("shop_copy", "front", "data")) },
			"10.0.1.2 db, 10.0.1.2 shop_db",
		},
		"an alias on another network": {func(p *project) { p.others = append(p.others, specOn("blog_db", "blog", "db")) }, usual},
		"an alias that is no name":    {func(p *project) { p.task.Networks[1].Aliases = []string{"a:b", "db"} }, usual},
		"two replicas":                {func(p *project) { p.spec.GetReplicated().Replicas = 2 }, ""},
		"a stack file":                {func(p *project) { p.spec.Annotations.Labels = nil }, ""},
		"a node without overlays":     {func(p *project) { p.node.Description.Engine = nil }, ""},
		"host settings":               {func(p *project) { state.SetHostSettings(p.container(), state.HostSettings{Privileged: true}) }, ""},
	} {
		p := newProject()
		c.change(p)
		if got := strings.Join(p.hosts(t), ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestHostNameDrawsEitherNetwork(t *testing.T) {
	t.Parallel()
	drawn := map[string]bool{}
	for i := range 10 {
		p := newProject()
		p.task.Id = fmt.Sprint("task", i)
		p.container().Hostname = "next"
		drawn[p.hosts(t)[0]] = true
	}
	if !drawn["10.0.1.2 next"] || !drawn["10.0.2.2 next"] {
		t.Errorf("got the first entries %v", drawn)
	}
}
