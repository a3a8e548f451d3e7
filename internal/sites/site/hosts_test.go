package site

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func TestSplitHosts(t *testing.T) {
	t.Parallel()
	const router, joined = "http.routers.x-skep-shop_web", "Host(`b`) || Host(`a`)"
	declared := func(rule string, more ...string) *api.ServiceSpec {
		lines := append(more, router+".rule="+rule, router+".middlewares=login", "http.services.x-skep-shop_web.loadbalancer.server.port=80")
		spec := service("shop_web", lines...).Spec
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		return spec
	}
	split := declared("Host(`b`)", router+"+2.rule=Host(`a`)", router+"+2.middlewares=login")
	for name, c := range map[string]struct{ old, want *api.ServiceSpec }{
		"new":             {nil, split},
		"already split":   {split, split},
		"gains a host":    {declared("Host(`b`)"), split},
		"changes a host":  {declared("Host(`b`) || Host(`c`)"), split},
		"keeps its hosts": {declared("Host(`a`) || Host(`b`)"), declared(joined)},
	} {
		spec := declared(joined)
		SplitHosts(c.old, spec)
		if !maps.Equal(spec.Annotations.Labels, c.want.Annotations.Labels) {
			t.Errorf("%s: got %v", name, spec.Annotations.Labels)
		}
	}
}

func TestRulesConflictByHost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"Host(`a`)", "Host(`b`) || Host(`A`)", true},
		{"Host(`a`)", "Host(`a`) && PathPrefix(`/`)", true},
		{"Host(`a`) && Path(`/x`)", "Path(`/x`) && (Host(`b`) || Host(`a`))", true},
		{"Path(`/x`)", "Path(`/x`)", true},
		{"Host(`a`)", "Host(`a`) && Path(`/`)", false},
		{"Host(`a`)", "Host(`b`) || Host(`a`) && PathPrefix(`/api`)", false},
		{"Host(`a`)", "!Host(`a`)", false},
	} {
		s := snapshotOf(t, service("a_web", "http.routers.a.rule="+c.a), service("b_web", "http.routers.b.rule="+c.b))
		if got := Mistakes(s, seesAll, nil); (len(got) > 0) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestMistakesOfCertificatesAndLogins(t *testing.T) {
	t.Parallel()
	const acme, tls = "--certificatesresolvers.acme.acme.storage=/a ", "http.routers.r.tls=true "
	const login = "http.middlewares.m.basicauth.users=a "
	for _, c := range []struct{ proxy, web, want string }{
		{acme, tls, "without a certresolver"},
		{acme, "http.routers.r.tls.certresolver=le", "unknown certresolver le"},
		{acme, "http.routers.r.tls.certresolver=acme", ""},
		{"", tls, ""},
		{acme + "--providers.file.directory=/a", tls, ""},
		{acme + "/etc/traefik/traefik.yml", tls, ""},
		{acme + "--entrypoints.https.http.tls.domains[0].sans=*.test", tls, ""},
		{acme, tls + "http.routers.q.rule=Host(`a.test`)&&Path(`/q`) http.routers.q.tls.certresolver=acme", ""},
		{"", login, "no router in the swarm's services uses its Traefik middleware m"},
		{"", login + "http.routers.r.middlewares=m@swarm", ""},
		{"", login + "http.routers.r.middlewares=c http.middlewares.c.chain.middlewares=m", ""},
		{"--entrypoints.https.http.middlewares=m@swarm", login, ""},
	} {
		web := service("shop_web", strings.Fields("+edge http.routers.r.rule=Host(`a.test`) http.services.s.loadbalancer.server.port=80 "+c.web)...)
		proxy := service("proxy_traefik", strings.Fields("+edge --providers.swarm "+c.proxy)...)
		got := ""
		for _, m := range Mistakes(snapshotOf(t, web, proxy), seesAll, nil) {
			got += m.Cause
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAdviceForAnUnusedLogin(t *testing.T) {
	t.Parallel()
	for login, want := range map[string]string{
		"basicauth.users=a":                    "add m to the label traefik.http.routers.site.middlewares",
		"forwardauth.address=http://auth:9091": "add it to the middlewares of each router that it should protect",
	} {
		route := RouteName("auth_web")
		web := service("auth_web", "+edge", "http.routers."+route+".rule=Host(`a.test`)",
			"http.services."+route+".loadbalancer.server.port=80", "http.middlewares.m."+login)
		web.Spec.Annotations.Labels[state.ComposeLabel] = "true"
		got := Mistakes(snapshotOf(t, web, service("proxy_traefik", "+edge", "--providers.swarm")), seesAll, nil)
		want = "unless a container outside the swarm or a file of Traefik uses it, " + want
		if len(got) != 1 || got[0].Remedy != want {
			t.Errorf("%s: got %v, want %q", login, got, want)
		}
	}
}

func TestPatternThatVisitorsDoNotMeetCapturesNothing(t *testing.T) {
	t.Parallel()
	proxy := service("proxy_traefik", "+edge", "--providers.swarm", "--entrypoints.web.address=:80", "--entrypoints.tls.address=:443", "--entrypoints.tls.http.tls=true")
	blog := service("blog_web", "+edge", "http.routers.b.rule=Host(`a.test`)", "http.services.b.loadbalancer.server.port=80")
	for option, want := range map[string]bool{
		"entrypoints=tls": true, "entrypoints=web": false, "entrypoints=traefik": false, "middlewares=unknown": false, "service=b@swarm": false, "rulesyntax=v2": false,
	} {
		rival := service("saas_web", "+edge", "http.routers.r.rule=HostRegexp(`^.+$`)", "http.routers.r."+option, "http.services.r.loadbalancer.server.port=80")
		got := Mistakes(snapshotOf(t, proxy, blog, rival), seesAll, nil)
		if slices.ContainsFunc(got, func(m Mistake) bool { return m.Effect == Captured }) != want {
			t.Errorf("%s: got %v", option, got)
		}
	}
}

func TestPatternExplainsOnlyTheHostThatItCaptures(t *testing.T) {
	t.Parallel()
	m := Mistake{Effect: Captured, SharedHost: "blog.saas.example"}
	for name, want := range map[string]bool{"blog.saas.example": true, "blog.example": false} {
		if got := m.Explains(Site{Name: name}, skep.SiteFault_SITE_FAULT_SERVER_ERROR); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
