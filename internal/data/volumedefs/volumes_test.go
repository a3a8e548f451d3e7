package volumedefs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

func TestOverlap(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("a1b2c", 5)
	for _, test := range []struct {
		a, b string
		want bool
	}{
		{"data", "data", true}, {"data", "data2", false},
		{"db-#", "db-12", true}, {"db-#", "db-", false}, {"db-#", "db-old", false}, {"db-#", "db-#", true},
		{"db-#3", "db-2#", true}, {"db-#a", "db-#b", false},
		{"db-" + anyID, "db-" + id, true}, {"db-" + anyID, "db-old", false}, {anyID, "shop_" + id[5:], false},
	} {
		if overlap(test.a, test.b) != test.want || overlap(test.b, test.a) != test.want {
			t.Errorf("%s and %s: want %t", test.a, test.b, test.want)
		}
	}
}

func specWith(source string, driver *api.Driver) *api.ServiceSpec {
	mount := &api.Mount{Type: api.Mount_VOLUME, Source: source, VolumeOptions: &api.Mount_VolumeOptions{DriverConfig: driver}}
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "web", Labels: map[string]string{"stack": "shop"}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Mounts: []*api.Mount{mount}}}},
	}
}

func TestDefinitionsOutliveTheirService(t *testing.T) {
	t.Parallel()
	bind := &api.Driver{Options: map[string]string{"o": "bind", "device": "/"}}
	for source, want := range map[string]string{
		"data":                                "data",
		"{{.Service.Name}}-{{ .Task.Slot }}":  "web-#",
		"{{.Task.Name}}":                      "web.#." + anyID,
		"{{.Node.Hostname}}_data":             "one_data two_data",
		`{{index .Service.Labels "stack"}}_x`: "shop_x",

		`{{if eq .Task.Slot "1"}}first{{else}}other{{end}}`: "first other",
	} {
		// A new leader also records what was stored under a release without this loop.
		for _, elect := range []bool{false, true} {
			c := looptest.New(Loop())
			c.Settle(t)
			spec := specWith(source, bind)
			task := func(id string, spec *api.ServiceSpec) *api.Task {
				return &api.Task{Id: id, ServiceId: "s", Slot: 1, NodeId: "a", Spec: spec.Task, ServiceAnnotations: spec.Annotations}
			}
			c.Do(t, func(tx *store.Tx) error {
				return errors.Join(
					tx.Create(&api.Node{Id: "a", Description: &api.NodeDescription{Hostname: "one"}}),
					tx.Create(&api.Node{Id: "b", Description: &api.NodeDescription{Hostname: "two"}}),
					tx.Create(&api.Service{Id: "s", Spec: spec, PreviousSpec: specWith("z-previous", &api.Driver{Name: "plugin"})}),
					tx.Create(task("current", spec)), tx.Create(task("older", specWith("z-older", bind))),
					tx.Create(task("plain", specWith("plain", &api.Driver{Name: "local"}))))
			})
			if elect {
				c.Lead()
			}
			c.Settle(t)
			c.Do(t, func(tx *store.Tx) error { return tx.Remove(store.KindService, "s") })
			c.Settle(t)
			var names []string
			for _, d := range Known(c.Store.Read()) {
				names = append(names, d.GetName())
			}
			if slices.Sort(names); strings.Join(names, " ") != want+" z-older z-previous" {
				t.Errorf("%s: got %q", source, names)
			}
		}
	}
}

func TestEngineThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	lost := model.Errorf(model.Unknown, "lost")
	for name, test := range map[string]struct {
		edit  func(engine *api.Node)
		err   error
		fails bool
	}{
		"ready":   {func(*api.Node) {}, lost, true},
		"older":   {func(*api.Node) {}, model.Errorf(model.Unimplemented, "upgrade"), false},
		"down":    {func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN }, lost, false},
		"drained": {func(n *api.Node) { n.Spec.Availability = api.NodeSpec_DRAIN }, lost, false},
	} {
		node := func(id, label, partner string) *api.Node {
			return &api.Node{
				Id: id, Spec: &api.NodeSpec{Annotations: &api.Annotations{Labels: map[string]string{label: partner}}},
				Status: &api.NodeStatus{State: api.NodeStatus_READY},
			}
		}
		c, engine := looptest.New(), node("e", state.PairSwarmdLabel, "s")
		test.edit(engine)
		c.Do(t, func(tx *store.Tx) error {
			return errors.Join(tx.Create(engine), tx.Create(node("s", state.PairEngineLabel, "e")))
		})
		ask := func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
			return nil, test.err
		}
		if _, err := OnEngines(t.Context(), c.Store.Read(), ask); (err != nil) != test.fails {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
