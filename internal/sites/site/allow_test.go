package site

import (
	"maps"
	"strings"
	"testing"

	"skep/api"
	"skep/internal/state"
)

const homeNetwork = "192.168.1.0/24"

// withAllow gives a service the key allow.
func withAllow(svc *api.Service, ranges ...string) *api.Service {
	SetAllowed(svc.Spec.Annotations.Labels, svc.Spec.Annotations.Name, ranges)
	return svc
}

// siteFromKey returns a service with a site from x-skep.
func siteFromKey(name string, lines ...string) *api.Service {
	route := RouteName(name)
	svc := service(name, append([]string{
		"+proxy", "enable=true", "http.routers." + route + ".rule=Host(`a`)", "http.services." + route + ".loadbalancer.server.port=80",
	}, lines...)...)
	svc.Spec.Annotations.Labels[state.ComposeLabel] = "true"
	return svc
}

func withHostPort(svc *api.Service, target uint32) *api.Service {
	ports := append(svc.Spec.GetEndpoint().GetPorts(), &api.PortConfig{TargetPort: target, PublishMode: api.PortConfig_HOST})
	svc.Spec.Endpoint = &api.EndpointSpec{Ports: ports}
	return svc
}

func withHostSettings(svc *api.Service, h state.HostSettings) *api.Service {
	state.SetHostSettings(svc.Spec.Task.GetContainer(), h)
	return svc
}

func httpsProxy(lines ...string) *api.Service {
	return service("proxy_traefik", append([]string{
		"+proxy", "--providers.swarm", "--entrypoints.https.address=:443", "--entrypoints.https.asDefault", "--entrypoints.other.address=:8080",
	}, lines...)...)
}

func TestAllowComesFirstInEveryRouter(t *testing.T) {
	t.Parallel()
	svc := siteFromKey("shop_web", "HTTP.Routers.Staff.rule=Path(`/staff`)", "http.routers.staff.Middlewares=login,gzip", "tcp.routers.ssh.rule=HostSNI(`*`)")
	labels := svc.Spec.Annotations.Labels
	written := maps.Clone(labels)
	withAllow(withAllow(svc, "10.0.0.0/8"), homeNetwork)
	want := maps.Clone(written)
	maps.Copy(want, map[string]string{
		"traefik.http.routers.x-skep-shop_web.middlewares":                       "x-skep-shop_web+allow",
		"traefik.http.routers.staff.Middlewares":                                 "x-skep-shop_web+allow,login,gzip",
		"traefik.tcp.routers.ssh.middlewares":                                    "x-skep-shop_web+allow",
		"traefik.http.middlewares.x-skep-shop_web+allow.ipallowlist.sourcerange": homeNetwork,
		"traefik.tcp.middlewares.x-skep-shop_web+allow.ipallowlist.sourcerange":  homeNetwork,
	})
	if !maps.Equal(labels, want) || !Private(svc.Spec) {
		t.Errorf("got %v", labels)
	}
	if withAllow(svc); !maps.Equal(labels, written) || Private(svc.Spec) {
		t.Errorf("without the key: got %v", labels)
	}
}

func TestRollbackKeepsWhoMayVisitASite(t *testing.T) {
	t.Parallel()
	version := func(name, host string, ranges ...string) *api.Service {
		return withAllow(service(name, "http.routers.r.rule=Host(`"+host+"`)"), ranges...)
	}
	for name, c := range map[string]struct {
		then, now *api.Service
		want      string
	}{
		"added":                    {version("s_web", "a"), version("s_web", "a", homeNetwork), homeNetwork},
		"removed":                  {version("s_web", "a", homeNetwork), version("s_web", "a"), ""},
		"removed with a rename":    {version("s_web", "a", homeNetwork), version("s_shop", "a"), ""},
		"changed":                  {version("s_web", "a", "10.0.0.0/8"), version("s_web", "a", homeNetwork), homeNetwork},
		"added with a new host":    {version("s_web", "a"), version("s_web", "b", homeNetwork), homeNetwork},
		"added with a rename":      {version("s_web", "a"), version("s_admin", "a", homeNetwork), homeNetwork},
		"the private host is gone": {version("s_web", "a", homeNetwork), version("s_web", "b"), homeNetwork},
		"the site is gone":         {version("s_web", "a", homeNetwork), service("s_web"), homeNetwork},
		"another site is private":  {version("s_web", "a"), version("s_admin", "b", homeNetwork), ""},
	} {
		present := map[bool][]*api.ServiceSpec{Private(c.now.Spec): {c.now.Spec}}
		ranges, err := AllowedAfterRollback(c.then.Spec, present[true], present[false])
		if got := strings.Join(ranges, " "); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestRollbackOpensNoSiteBesideAPublicOne(t *testing.T) {
	t.Parallel()
	earlier := withAllow(service("s_web", "http.routers.r.rule=Host(`shop`) || Host(`admin`)"), homeNetwork).Spec
	shop, admin := service("s_web", "http.routers.r.rule=Host(`shop`)").Spec, service("s_admin", "http.routers.r.rule=Host(`admin`)").Spec
	if ranges, err := AllowedAfterRollback(earlier, nil, []*api.ServiceSpec{shop}); err == nil {
		t.Errorf("with only the shop public: got %q", ranges)
	}
	if ranges, err := AllowedAfterRollback(earlier, nil, []*api.ServiceSpec{shop, admin}); err != nil || ranges != nil {
		t.Errorf("with both public: got %q, %v", ranges, err)
	}
	withTCP := []string{"http.routers.r.rule=Host(`shop`)", "tcp.routers.db.rule=HostSNI(`*`)"}
	earlier = withAllow(service("s_web", withTCP...), homeNetwork).Spec
	if ranges, err := AllowedAfterRollback(earlier, nil, []*api.ServiceSpec{shop}); err == nil {
		t.Errorf("without a public TCP router: got %q", ranges)
	}
	if ranges, err := AllowedAfterRollback(earlier, nil, []*api.ServiceSpec{service("s_web", withTCP...).Spec}); err != nil || ranges != nil {
		t.Errorf("with a public TCP router: got %q, %v", ranges, err)
	}
}

func TestWaysAroundAllow(t *testing.T) {
	t.Parallel()
	web := func(lines ...string) *api.Service { return siteFromKey("shop_web", lines...) }
	boundTo := func(address string) *api.Service {
		return withHostSettings(web(), state.HostSettings{Ports: []state.HostPort{{Address: address, Published: "80", Target: 80, Protocol: "tcp"}}})
	}
	guest := func() *api.Service { return withHostSettings(web(), state.HostSettings{NetworkOf: "shop_vpn"}) }
	labelled := web()
	labelled.Spec.Task.GetContainer().Labels = map[string]string{"traefik.enable": "true"}
	for name, c := range map[string]struct {
		site, other *api.Service
		want        string
	}{
		"none":                         {web(), withHostPort(httpsProxy(), 443), ""},
		"a port in the mesh":           {web(":81"), httpsProxy(), "publishes its port 81"},
		"a host port":                  {withHostPort(web(), 80), httpsProxy(), "publishes its port 80"},
		"a port on one address":        {boundTo("192.168.1.2"), httpsProxy(), "publishes its port 80"},
		"a port on loopback":           {boundTo("127.0.0.1"), httpsProxy(), ""},
		"its owner publishes its port": {guest(), service("shop_vpn", ":80"), "whose network it uses"},
		"its owner has another port":   {guest(), service("shop_vpn", ":6881"), ""},
		"a UDP router":                 {web("udp.routers.r.service=r"), httpsProxy(), "UDP"},
		"the proxy is in the mesh":     {web(), httpsProxy(":443"), "port 443 is in the routing mesh"},
		"only its dashboard is":        {web(), withHostPort(httpsProxy(":8080"), 443), ""},
		"a second router uses that":    {web("http.routers.b.entrypoints=other"), httpsProxy(":8080"), "port 8080 is in the routing mesh"},
		"its entry points are unknown": {web(), httpsProxy(":8443", "--configFile=/t.yml"), "port 8443 is in the routing mesh"},
		"the docker provider":          {labelled, httpsProxy("--providers.docker"), "docker provider"},
		"that without labels":          {web(), httpsProxy("--providers.docker"), ""},
	} {
		if leak := LeakOf(snapshotOf(t, c.other), c.site); leak != nil {
			t.Errorf("%s: a public site has the leak %q", name, leak.Cause)
		}
		s := snapshotOf(t, withAllow(c.site, homeNetwork), c.other)
		var got string
		for _, m := range Mistakes(s, seesAll, nil) {
			if m.Effect == Unprotected {
				got += m.Cause
			}
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRouterWithoutTheListIsALeak(t *testing.T) {
	t.Parallel()
	for label, value := range map[string]string{
		"traefik.http.routers.x-skep-shop_web.middlewares": "compress",
		"traefik.http.routers.added.rule":                  "Host(`b`)",
		"traefik.tcp.routers.added.rule":                   "HostSNI(`*`)",
	} {
		web := withAllow(siteFromKey("shop_web"), homeNetwork)
		web.Spec.Annotations.Labels[label] = value
		if leak := LeakOf(snapshotOf(t, web, withHostPort(httpsProxy(), 443)), web); leak == nil || !strings.Contains(leak.Cause, "lacks the middleware") {
			t.Errorf("%s: got %v", label, leak)
		}
	}
}

func TestPrivateSiteNeedsAProxyThatVisitorsReach(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		proxy *api.Service
		want  string
	}{
		"host ports":         {withHostPort(httpsProxy(), 443), ""},
		"the host's network": {httpsProxy("+host"), ""},
		"a VPN's network":    {withHostSettings(httpsProxy(), state.HostSettings{SharesNetwork: true}), ""},
		"no port":            {httpsProxy(), "--dns"},
		"nginx":              {service("proxy_nginx", "+proxy", ":443"), "needs a Traefik of the swarm"},
	} {
		web := withAllow(siteFromKey("shop_web"), homeNetwork)
		got := WhyNotServedPrivately(snapshotOf(t, web, c.proxy), web)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
