package apply_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/ipvs"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
)

// reportIPVS makes each paired machine report whether it has IPVS.
func reportIPVS(t *testing.T, f stacktest.Fixture, has ...bool) {
	t.Helper()
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		for i, id := range []string{"n0d", "n1d"}[:len(has)] {
			n, _ := tx.Nodes.Get(id)
			n = proto.CloneOf(n)
			n.Description = &api.NodeDescription{Engine: &api.EngineDescription{}}
			if !has[i] {
				n.Description.Engine.Plugins = []*api.PluginDescription{ipvs.MissingPlugin()}
			}
			if err := tx.Update(n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEndpointModeWithoutIPVS(t *testing.T) {
	t.Parallel()
	type edit = func(*skep.StackService)
	plain := func(*skep.StackService) {}
	replicas := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	unpublished := func(s *skep.StackService) { replicas(s); s.Spec.Endpoint.Ports = nil }
	setVIP := func(s *skep.StackService) { s.EndpointModeSet = true }
	setDNSRR := func(s *skep.StackService) {
		s.EndpointModeSet, s.Spec.Endpoint = true, &api.EndpointSpec{Mode: api.EndpointSpec_DNSRR}
	}
	stackFile := func(s *skep.StackService) { delete(s.Spec.Annotations.Labels, state.ComposeLabel) }
	none, one := []bool{false, false}, []bool{false, true}
	type deploy struct {
		ipvs  []bool
		files edit
	}
	for name, c := range map[string]struct {
		deploys []deploy
		want    string // the mode after the last deploy, or a part of its error
	}{
		"new":                             {[]deploy{{none, plain}}, "DNSRR"},
		"one node has it":                 {[]deploy{{one, plain}}, "VIP"},
		"a stack file":                    {[]deploy{{none, stackFile}}, "VIP"},
		"the files ask for vip":           {[]deploy{{none, setVIP}}, "VIP"},
		"replicas with a port":            {[]deploy{{none, replicas}}, "VIP"},
		"replicas without a port":         {[]deploy{{none, unpublished}}, "DNSRR"},
		"IPVS goes":                       {[]deploy{{one, plain}, {none, plain}}, "VIP"},
		"IPVS comes":                      {[]deploy{{none, plain}, {one, plain}, {one, plain}}, "DNSRR"},
		"an edit to vip":                  {[]deploy{{none, plain}, {none, setVIP}}, "VIP"},
		"dnsrr is removed":                {[]deploy{{one, setDNSRR}, {one, plain}}, "VIP"},
		"dnsrr is removed without IPVS":   {[]deploy{{none, setDNSRR}, {none, plain}}, "DNSRR"},
		"replicas are added":              {[]deploy{{none, plain}, {one, replicas}}, "VIP"},
		"replicas are added without IPVS": {[]deploy{{none, plain}, {none, replicas}}, "keep one replica"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 2)
			f.Report("n0")
			f.Report("n1")
			ingress := &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true}
			if _, err := f.Control(f.Store).CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: ingress}); err != nil {
				t.Fatal(err)
			}
			var got string
			for _, d := range c.deploys {
				reportIPVS(t, f, d.ipvs...)
				part := stacktest.ServicePart(stacktest.ContainerService("web", "web", 1))
				spec := part.GetService().Spec
				spec.Annotations.Labels[state.ComposeLabel] = "true"
				spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
				d.files(part.GetService())
				r := f.Request([]*skep.StackPart{part})
				if err := r.SupplyEndpointModes(f.Store.Read()); err != nil {
					got = err.Error()
					break
				}
				f.MustApply(stacktest.ServicePart(r.Specs()[0])) // this rejects dnsrr with an ingress port
				web, _ := f.Store.Read().Services.Named("web")
				got = web.Spec.GetEndpoint().GetMode().String()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
