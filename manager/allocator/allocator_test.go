package allocator_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/loop"
	"skep/store/loop/looptest"
)

func cluster() *looptest.Cluster {
	return looptest.New(orchestrator.Loop(), allocator.Loop())
}

func TestTaskInheritsFromService(t *testing.T) {
	t.Parallel()
	c := cluster()
	c.Draw(t, "service web replicas=2 port=8080 port=0")
	c.Settle(t)
	svc, _ := c.Store.Read().Services.Get("web")
	if len(svc.GetEndpoint().GetPorts()) != 2 || !proto.Equal(svc.GetEndpoint().GetSpec(), svc.GetSpec().GetEndpoint()) {
		t.Errorf("the service has endpoint %v, want the one of its spec", svc.GetEndpoint())
	}
	for _, task := range c.Tasks() {
		if got := task.GetStatus().GetState(); got != api.TaskState_PENDING {
			t.Errorf("%s is %s, want PENDING", task.GetId(), got)
		}
		if got, want := task.GetAnnotations().GetName(), "web."+task.GetId()[1:]+"."+task.GetId(); got != want {
			t.Errorf("a task is named %q, want %q", got, want)
		}
		if task.GetServiceAnnotations() != svc.GetSpec().GetAnnotations() {
			t.Errorf("%s does not share the annotations of its service", task.GetId())
		}
		if task.GetEndpoint() != svc.GetEndpoint() {
			t.Errorf("%s does not share the endpoint of its service", task.GetId())
		}
		ports := task.GetEndpoint().GetPorts()
		if len(ports) != 2 || ports[0].GetPublishedPort() != 8080 || ports[1].GetPublishedPort() != 0 {
			t.Errorf("%s has ports %v, want those of the service, 0 still to be chosen", task.GetId(), ports)
		}
	}
}

func TestLogDriverDefaultsToCluster(t *testing.T) {
	t.Parallel()
	c := cluster()
	c.Do(t, func(tx *store.Tx) error {
		return tx.Create(&api.Cluster{Id: "c", Spec: &api.ClusterSpec{
			Annotations:  &api.Annotations{Name: "default"},
			TaskDefaults: &api.TaskDefaults{LogDriver: &api.Driver{Name: "syslog"}},
		}})
	})
	c.Draw(t, "service a log=gelf\nservice b")
	c.Settle(t)
	for i, want := range []string{"gelf", "syslog"} {
		if got := c.Tasks()[i].GetLogDriver().GetName(); got != want {
			t.Errorf("task %d logs to %q, want %q", i, got, want)
		}
	}
}

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, func() []loop.Any { return []loop.Any{orchestrator.Loop(), allocator.Loop()} })
}

func TestDroppingNetworkUnblocksTask(t *testing.T) {
	t.Parallel()
	c := cluster()
	c.Draw(t, "service web port=ingress:80")
	c.Settle(t)
	c.Do(t, func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("web")
		svc = model.Shallow(svc)
		svc.Spec = model.Shallow(svc.GetSpec())
		svc.Spec.Endpoint = nil
		svc.SpecVersion = &api.Version{Index: svc.GetMeta().GetVersion().GetIndex()}
		return tx.Update(svc)
	})
	c.Settle(t)
	if s := c.Tasks()[0].GetStatus(); s.GetState() != api.TaskState_PENDING || s.GetErr() != "" {
		t.Errorf("got %s %q, want PENDING", s.GetState(), s.GetErr())
	}
	if svc, _ := c.Store.Read().Services.Get("web"); svc.GetEndpoint() != nil {
		t.Errorf("the service still has endpoint %v", svc.GetEndpoint())
	}
}

func TestStandaloneContainerAttachment(t *testing.T) {
	t.Parallel()
	c := cluster()
	c.Draw(t, "network back subnet=10.0.1.0/24")
	c.Do(t, func(tx *store.Tx) error {
		return tx.Create(&api.Task{Id: "x", NodeId: "a1", Status: &api.TaskStatus{}, DesiredState: api.TaskState_RUNNING, Spec: &api.TaskSpec{
			Runtime:  &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{}},
			Networks: []*api.NetworkAttachmentConfig{{Target: "back", Addresses: []string{"10.0.1.7"}}},
		}})
	})
	c.Settle(t)
	task := c.Tasks()[0]
	if got := task.GetNetworks()[0].GetAddresses(); task.GetStatus().GetState() != api.TaskState_PENDING || len(got) != 1 || got[0] != "10.0.1.7/24" {
		t.Errorf("got %s with %v, want PENDING with 10.0.1.7/24", task.GetStatus(), got)
	}
}

func TestReleasedPortWakesSameProtocol(t *testing.T) {
	t.Parallel()
	c := cluster()
	c.Draw(t, "network in subnet=10.0.0.0/24 ingress")
	publish := func(name string, replicas uint64, ports ...*api.PortConfig) {
		c.Do(t, func(tx *store.Tx) error {
			return tx.Create(&api.Service{Id: name, Spec: &api.ServiceSpec{
				Annotations: &api.Annotations{Name: name}, Task: &api.TaskSpec{}, Endpoint: &api.EndpointSpec{Ports: ports},
				Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
			}})
		})
		c.Settle(t)
	}
	protocols := []api.PortConfig_Protocol{api.PortConfig_TCP, api.PortConfig_UDP}
	for _, protocol := range protocols {
		var all []*api.PortConfig
		for n := uint32(30000); n <= 32767; n++ {
			all = append(all, &api.PortConfig{PublishedPort: n, TargetPort: n, Protocol: protocol})
		}
		publish("all "+protocol.String(), 0, all...)
	}
	for _, protocol := range protocols {
		publish("late "+protocol.String(), 1, &api.PortConfig{TargetPort: 80, Protocol: protocol})
	}
	c.Do(t, func(tx *store.Tx) error { return tx.Remove(store.KindService, "all UDP") })
	c.Settle(t)
	for _, task := range c.Tasks() {
		want := map[string]api.TaskState{"late TCP": api.TaskState_NEW, "late UDP": api.TaskState_PENDING}[task.GetServiceId()]
		if got := task.GetStatus().GetState(); got != want {
			t.Errorf("the task of %s is %s, want %s", task.GetServiceId(), got, want)
		}
	}
}
