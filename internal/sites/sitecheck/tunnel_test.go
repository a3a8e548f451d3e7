package sitecheck_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/store"
)

func (s *swarm) addTunnel(ports []*api.PortConfig) {
	s.update(func(tx *store.Tx) error {
		proxy, _ := tx.Services.Get("proxy")
		proxy = proto.CloneOf(proxy)
		proxy.Spec.Endpoint = &api.EndpointSpec{Ports: ports}
		proxy.Spec.Task.GetContainer().Args = []string{
			"--providers.swarm", "--entrypoints.https.address=:443", "--entrypoints.https.asDefault",
			"--entrypoints.tunnel.address=:8081", "--entrypoints.tunnel.http.middlewares=" + site.TunnelMiddleware,
		}
		task, _ := tx.Tasks.Get("proxy-1")
		task = proto.CloneOf(task)
		task.Spec = proxy.Spec.Task
		if err := tx.Update(task); err != nil {
			return err
		}
		return tx.Update(proxy)
	})
}

func TestSummarySaysThatASiteIsNotOnTheTunnel(t *testing.T) {
	const unreachable = "passes its check, but no visitor reaches it, because it is not on the tunnel, and the proxy publishes no port"
	https := []*api.PortConfig{{TargetPort: 443, PublishedPort: 443, PublishMode: api.PortConfig_HOST}}
	for name, c := range map[string]struct {
		ports       []*api.PortConfig
		entryPoints string
		allow       []string
		want        string
	}{
		"only a tunnel":              {nil, "https", nil, unreachable},
		"a tunnel and ports":         {https, "https", nil, "is not on the tunnel; on the proxy's own ports, it is up"},
		"on the only tunnel":         {nil, "https,tunnel", nil, "is up"},
		"on the tunnel and on ports": {https, "https,tunnel", nil, "is up"},
		"a private site":             {https, "https", []string{"10.0.0.0/8"}, "is up"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				s.addTunnel(c.ports)
				s.editWeb(func(spec *api.ServiceSpec) {
					spec.Annotations.Labels["traefik.http.routers.web.entrypoints"] = c.entryPoints
					site.SetAllowed(spec.Annotations.Labels, "web", c.allow)
				})
				seen := s.server.Check(s.t.Context(), s.store.Read(), []*skep.AwaitedSite{{Service: "web", Host: "shop.example"}})[0]
				status, err := s.server.CheckSites(s.t.Context(), &skep.CheckSitesRequest{Stack: "shop"})
				if err != nil {
					s.t.Fatal(err)
				}
				for _, got := range []*skep.CheckedSite{seen.Site, status.Sites[0]} {
					if got.Text != c.want || got.Result != skep.CheckedSite_PASSES {
						s.t.Errorf("got %v, want %q", got, c.want)
					}
				}
			})
		})
	}
}
