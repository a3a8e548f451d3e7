package site

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

// labels reads lines such as "http.routers.a.rule=X", and adds Traefik's prefix.
func labels(lines ...string) settings {
	all := map[string]string{}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		all["traefik."+key] = value
	}
	return settingsOf(all)
}

func TestSitesOfARule(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		"Host(`A.example`)":                                      "a.example/",
		`Host("a") || Host("b")`:                                 "a/ b/",
		"Host(`a`, `b`)":                                         "a/ b/",
		"(Host(`a`) || Host(`b`)) && PathPrefix(`/api`)":         "a/api b/api",
		"Host(`a`) && (Path(`/longer`) || PathPrefix(`/short`))": "a/short",
		"Host(`a`) && Method(`POST`) || Host(`b`)":               "b/",
		"Host(`a`) && !PathPrefix(`/admin`)":                     "a/",
		"Host(`a`) && !(Path(`/x`) || PathRegexp(`^/y`))":        "a/",
		"Host(`a`) && PathPrefix(`/v`) && !PathPrefix(`/v/2`)":   "a/v",
		"Host(`a`) && !PathPrefix(`/`)":                          "",
		"Host(`a`) && !ClientIP(`10.0.0.0/8`)":                   "",
		"Host(`a`) && Path(`/hook`)":                             "",
		"Host(`a`) && Host(`b`)":                                 "",
		"Host(`a`) && Path(`/{id:[0-9]+}`)":                      "",
		"HostRegexp(`.+`) || PathPrefix(`/`)":                    "",
		"Host(`a b`) || Host(`a:80`) || Host(`*.a`) || Host(``)": "",
		"Host(`a`": "",
	} {
		var got []string
		for _, st := range labels("http.routers.r.rule=" + rule).sites() {
			got = append(got, st.Host+st.Path)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
	if sites := labels("http.routers.r.rule=Host(`a`) && PathPrefix(`/api`)", "http.routers.r.service=api@internal").sites(); len(sites) > 0 {
		t.Errorf("Traefik's dashboard has %v", sites)
	}
	if sites := labels("enable=false", "http.routers.r.rule=Host(`a`)").sites(); len(sites) > 0 {
		t.Errorf("a disabled service has %v", sites)
	}
}

func TestOnlyPortsWithARouterAreRouted(t *testing.T) {
	t.Parallel()
	const port, rule = "http.services.a.loadBalancer.server.port=80", "http.routers.r.rule=Path(`/`)"
	for want, lines := range map[string][][]string{
		"[80]": {{port, rule}, {port, rule, "http.routers.r.service=a@swarm", "http.services.b.loadbalancer.server.port=81"}},
		"[22]": {{"tcp.routers.r.rule=HostSNI(`*`)", "tcp.services.a.loadbalancer.server.port=22"}},
		"[]": {{port}, {rule}, {port, rule, "http.routers.r.service=api@internal"},
			{port, rule, "http.routers.r.middlewares=gzip, away@swarm", "http.middlewares.away.redirectRegex.regex=.*"}},
	} {
		for _, l := range lines {
			if got := fmt.Sprint(labels(l...).routedPorts()); got != want {
				t.Errorf("%q: got %s, want %s", l, got, want)
			}
		}
	}
}

func TestClosedPorts(t *testing.T) {
	t.Parallel()
	task := &api.Task{Endpoint: &api.Endpoint{Ports: []*api.PortConfig{
		{TargetPort: 80}, {TargetPort: 443}, {TargetPort: 53, Protocol: api.PortConfig_UDP},
	}}}
	edge := &api.NetworkAttachment{Network: &api.Network{Id: "edge"}, Addresses: []string{"10.0.1.5/24"}}
	task.Networks = []*api.NetworkAttachment{edge, {Network: &api.Network{Id: "back"}, Addresses: []string{"10.0.2.5/24"}}}
	proxies := []Proxy{{Task: &api.Task{Networks: []*api.NetworkAttachment{edge}}}}
	for _, test := range []struct {
		listening, want string
		routed          []uint32
	}{
		{listening: "0.0.0.0:80", want: "[]"},
		{listening: "[::]:80 127.0.0.1:80 127.0.0.1:9000", want: "[]"},
		{listening: "", want: "[80 443]"},
		{listening: "0.0.0.0:8080", want: "[80 443]"},
		{listening: "0.0.0.0:80 [::1]:443", want: "[443]"},
		{listening: "0.0.0.0:80", routed: []uint32{443}, want: "[443]"},
		{listening: "172.18.0.3:80", want: "[]"},
		{listening: "10.0.1.5:80", want: "[80 443]"},
		{listening: "0.0.0.0:80 10.0.1.5:3000", routed: []uint32{3000}, want: "[]"},
		{listening: "0.0.0.0:80 10.0.2.5:3000", routed: []uint32{3000}, want: "[3000]"},
	} {
		closed := Service{RoutedPorts: test.routed}.ClosedPorts(task, &skep.TaskSockets{Listening: strings.Fields(test.listening)}, proxies)
		if got := fmt.Sprint(closed.GetPorts()); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestEntryPointsAndResolverOfASite(t *testing.T) {
	t.Parallel()
	const usual = "--entryPoints.web.address=:8000 --entrypoints.traefik.address :8080 --entrypoints.quic.address=:443/udp " +
		"--entrypoints.secure.address=:8443 --entrypoints.secure.http.tls.certresolver=acme"
	for _, test := range []struct{ args, env, router, want string }{
		{want: "443s 80"},
		{router: "tls.certresolver=acme", want: "443s resolver"},
		{env: "TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:81", want: "81"},
		{args: usual, want: "8443s 8000 resolver"},
		{args: usual + " --entrypoints.secure.asDefault", want: "8443s resolver"},
		{args: usual, router: "entrypoints=web", want: "8000"},
		{args: usual, router: "tls=true", want: "8000s 8443s"},
	} {
		container := &api.ContainerSpec{Args: strings.Fields(test.args), Env: strings.Fields(test.env)}
		p := Proxy{options: optionsOf(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}})}
		st := labels("http.routers.r.rule=Host(`a`)", "http.routers.r."+test.router).sites()[0]
		var got []string
		for _, e := range p.Request(st).EntryPoints {
			got = append(got, fmt.Sprint(e.Port, map[bool]string{true: "s"}[e.Tls]))
		}
		if p.HasResolver(st) {
			got = append(got, "resolver")
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// Traefik renews 30 days before the end of 90, and one day before the end of seven.
func TestCertificateIsOverdueOnlyAfterTraefikShouldHaveRenewedIt(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Now()
	for lives, want := range map[[2]time.Duration]bool{
		{90 * day, 25 * day}: false, {90 * day, 10 * day}: true, {7 * day, day}: false, {7 * day, day / 2}: true,
		{3650 * day, 100 * day}: false, {day, -day}: true,
	} {
		end := now.Add(lives[1])
		c := &skep.SiteCertificate{NotBefore: timestamppb.New(end.Add(-lives[0])), NotAfter: timestamppb.New(end)}
		if Overdue(c, now) != want {
			t.Errorf("with %v of %v left: want %t", lives[1], lives[0], want)
		}
	}
}
