package controlapi_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// changeService applies change to the stored spec of the service "s", and returns the result.
func changeService(t *testing.T, stored string, change func(*api.ServiceSpec)) (before, after *api.ServiceSpec, err error) {
	t.Helper()
	s := newStore(t, `service id: "s" spec { annotations { name: "s" } replicated { replicas: 1 } `+stored+` }`)
	old, _ := s.Read().Services.Get("s")
	spec := proto.CloneOf(old.Spec)
	change(spec)
	r, err := newServer(s).UpdateService(t.Context(), &api.UpdateServiceRequest{ServiceId: "s", ServiceVersion: old.Meta.Version, Spec: spec})
	return old.Spec, r.GetService().GetSpec(), err
}

func TestReorderedPortsKeepTheStoredOrder(t *testing.T) {
	t.Parallel()
	const (
		ports     = ` endpoint { ports { target_port: 81 publish_mode: HOST } ports { target_port: 80 publish_mode: HOST } }`
		container = `task { container { image: "web" } }` + ports
		process   = `task { generic { kind: "process" payload { [type.googleapis.com/skep.v1.ProcessSpec] { command: "web" } } } }` + ports
	)
	swap := func(spec *api.ServiceSpec) {
		p := spec.Endpoint.Ports
		p[0], p[1] = p[1], p[0]
	}
	for name, c := range map[string]struct {
		stored string
		change func(*api.ServiceSpec)
		kept   bool
	}{
		"container":    {container, swap, true},
		"process":      {process, swap, false},
		"changed port": {container, func(spec *api.ServiceSpec) { swap(spec); spec.Endpoint.Ports[0].Protocol = api.PortConfig_UDP }, false},
	} {
		before, after, err := changeService(t, c.stored, c.change)
		if err != nil || proto.Equal(before, after) != c.kept {
			t.Errorf("%s: got %v, %v", name, after, err)
		}
	}
}

func TestSwapNeedsAMemoryLimit(t *testing.T) {
	t.Parallel()
	task := func(resources string) string {
		return `task { container { image: "web" } resources { ` + resources + ` } }`
	}
	const limit, swap = `limits { memory_bytes: 8388608 } `, `swap_bytes { value: -1 }`
	addSwap := func(spec *api.ServiceSpec) { spec.Task.Resources.SwapBytes = wrapperspb.Int64(0) }
	for name, c := range map[string]struct {
		stored  string
		change  func(*api.ServiceSpec)
		refused bool
	}{
		"swap alone":        {task(""), addSwap, true},
		"swap with a limit": {task(limit), addSwap, false},
		"limit removed":     {task(limit + swap), func(spec *api.ServiceSpec) { spec.Task.Resources.Limits = nil }, true},
		"stored by 0.3.0":   {task(swap), func(spec *api.ServiceSpec) { spec.GetReplicated().Replicas++ }, false},
	} {
		before, _, err := changeService(t, c.stored, c.change)
		if c.refused && model.KindOf(err) != model.Invalid || !c.refused && err != nil {
			t.Errorf("%s: got %v", name, err)
		}
		if name == "stored by 0.3.0" {
			_, err := newServer(newStore(t, "")).CreateService(t.Context(), &api.CreateServiceRequest{Spec: before})
			if model.KindOf(err) != model.Invalid {
				t.Errorf("creating a service with swap alone: got %v", err)
			}
		}
	}
}

func TestLeaveBehindIsStoredAsMove(t *testing.T) {
	t.Parallel()
	labels := map[string]string{state.LocalDataLabel: "leave-behind"}
	_, updated, err := changeService(t, `task { container { image: "web" } }`, func(spec *api.ServiceSpec) { spec.Annotations.Labels = labels })
	if err != nil {
		t.Fatal(err)
	}
	s := newStore(t, `cluster id: "c" spec { annotations { name: "default" } }`)
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: "s", Labels: labels}, Task: updated.Task, Mode: updated.Mode}
	created, err := newServer(s).CreateService(t.Context(), &api.CreateServiceRequest{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	old, _ := s.Read().Clusters.Get("c")
	cluster, err := newServer(s).UpdateCluster(t.Context(), &api.UpdateClusterRequest{
		ClusterId: "c", ClusterVersion: old.Meta.Version, Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default", Labels: labels}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, stored := range []*api.Annotations{updated.Annotations, created.Service.Spec.Annotations, cluster.Cluster.Spec.Annotations} {
		if got := stored.Labels[state.LocalDataLabel]; got != "move" {
			t.Errorf("%s has the policy %q", stored.Name, got)
		}
	}
}

func TestTwoHostPortsForOneTargetAreRefused(t *testing.T) {
	t.Parallel()
	const (
		engine = `node id: "n" description { engine { engine_version: "29.0.0" plugins { type: "Network" name: "overlay" } } }` + "\n"
		once   = `service id: "s" spec { annotations { name: "s" } replicated {} task { container { image: "web" } } ` +
			`endpoint { ports { target_port: 80 published_port: 80 publish_mode: HOST } %s } }`
		second = `ports { target_port: 80 published_port: 8080 publish_mode: HOST }`
	)
	twice, _ := newStore(t, fmt.Sprintf(once, second)).Read().Services.Get("s")
	for stored, isRefused := range map[string]bool{
		"": false, engine: true, engine + fmt.Sprintf(once, ""): true, engine + fmt.Sprintf(once, second): false,
	} {
		s := newStore(t, stored)
		var err error
		if old, exists := s.Read().Services.Get("s"); exists {
			_, err = newServer(s).UpdateService(t.Context(), &api.UpdateServiceRequest{ServiceId: "s", ServiceVersion: old.Meta.Version, Spec: twice.Spec})
		} else {
			_, err = newServer(s).CreateService(t.Context(), &api.CreateServiceRequest{Spec: twice.Spec})
		}
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "80/tcp has several host ports") {
			t.Errorf("with %s: got %v", stored, err)
		}
	}
}
