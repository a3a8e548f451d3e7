package controlapi_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

func rollbackFixture(state string) string {
	return `network id: "back" spec { annotations { name: "back" } }
network id: "in" spec { annotations { name: "in" } ingress: true }
volume id: "data" spec { annotations { name: "data" } }
service id: "web" spec { annotations { name: "web" } task { container { image: "bad" } } replicated { replicas: 1 } } ` +
		`previous_spec { task { container { image: "good" mounts { type: CLUSTER source: "data" target: "/d" } } networks { target: "back" } } ` +
		`endpoint { ports { target_port: 80 published_port: 80 } } } update_status { state: ` + state + ` }`
}

func TestRollbackTargetStaysRunnable(t *testing.T) {
	t.Parallel()
	for state, protected := range map[string]bool{"UPDATING": true, "PAUSED": true, "COMPLETED": false} {
		s := newStore(t, rollbackFixture(state))
		server, errs := newServer(s), map[string]error{}
		web, _ := s.Read().Services.Get("web")
		rival := model.Shallow(web.GetSpec())
		rival.Annotations = &api.Annotations{Name: "rival"}
		rival.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80, PublishedPort: 80, PublishMode: api.PortConfig_HOST}}}
		_, errs["port"] = server.CreateService(t.Context(), &api.CreateServiceRequest{Spec: rival})
		_, errs["network"] = server.RemoveNetwork(t.Context(), &api.RemoveNetworkRequest{NetworkId: "back"})
		_, errs["ingress"] = server.RemoveNetwork(t.Context(), &api.RemoveNetworkRequest{NetworkId: "in"})
		_, errs["volume"] = server.RemoveVolume(t.Context(), &api.RemoveVolumeRequest{VolumeId: "data"})
		for what, err := range errs {
			if (err != nil) != protected || err != nil && !strings.Contains(err.Error(), "A rollback would need it") {
				t.Errorf("%s, %s: got %v, want it protected: %t", state, what, err, protected)
			}
		}
	}
}

func TestScalingKeepsRollbackTarget(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]string{"UPDATING": "good", "PAUSED": "good", "COMPLETED": "bad"} {
		s := newStore(t, rollbackFixture(state))
		web, _ := s.Read().Services.Get("web")
		spec := model.Shallow(web.GetSpec())
		spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 2}}
		r, err := newServer(s).UpdateService(t.Context(), &api.UpdateServiceRequest{ServiceId: "web", ServiceVersion: web.GetMeta().GetVersion(), Spec: spec})
		if got := r.GetService().GetPreviousSpec().GetTask().GetContainer().GetImage(); err != nil || got != want {
			t.Errorf("%s: the rollback target has image %q (%v), want %q", state, got, err, want)
		}
	}
}

func TestIdenticalUpdateAdvancesVersion(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"UPDATING", "PAUSED", "COMPLETED"} {
		s := newStore(t, rollbackFixture(state))
		for range 3 {
			web, _ := s.Read().Services.Get("web")
			r, err := newServer(s).UpdateService(t.Context(), &api.UpdateServiceRequest{
				ServiceId: "web", ServiceVersion: web.GetMeta().GetVersion(), Spec: web.GetSpec(),
			})
			stored, _ := s.Read().Services.Get("web")
			before, after := web.GetMeta().GetVersion().GetIndex(), stored.GetMeta().GetVersion().GetIndex()
			if returned := r.GetService().GetMeta().GetVersion().GetIndex(); err != nil || after <= before || returned != after {
				t.Errorf("%s: version %d became %d, and %d was returned (%v)", state, before, after, returned, err)
			}
		}
	}
}
