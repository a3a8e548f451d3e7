package site

import (
	"strings"
	"testing"

	"skep/api"
)

func TestMarkerAddsNoTLSToAnotherProtocol(t *testing.T) {
	t.Parallel()
	const web = "--entrypoints.web.address=:80 --entrypoints.secure.address=:443 --entrypoints.secure.http.tls "
	const mail = web + "--entrypoints.mail.address=:25 "
	for _, c := range []struct {
		options string
		router  settings
		delays  bool
	}{
		{web, nil, false},
		{mail, nil, true},
		{mail, settings{"entrypoints": "web"}, false},
		{mail, settings{"tls": "true"}, false},
		{mail + "--entrypoints.secure.asDefault", nil, false},
	} {
		spec := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Args: strings.Fields(c.options)}}}
		m := &Marker{router: c.router}
		if got := m.mayDelayTCP(Proxy{options: optionsOf(spec)}); got != c.delays {
			t.Errorf("with %s and the router %v: got %v", c.options, c.router, got)
		}
	}
}

func TestMarkerOutlivesARouterThatTheProxyDrops(t *testing.T) {
	t.Parallel()
	args := strings.Fields("--entrypoints.http.address=:80 --entrypoints.https.address=:443 --entrypoints.https.asDefault")
	proxy := Proxy{options: optionsOf(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Args: args}}})}
	for served, want := range map[string]string{"": "", "https": "https,web", "web, https": "https,web"} {
		st := Site{routers: []settings{{"entrypoints": "web"}, {"entrypoints": served}}}
		m := &Marker{id: "t", router: markerRouter(st)}
		got, port := m.Labels()["traefik.http.routers.skep-marker-t.entrypoints"], m.Request(proxy).EntryPoints[0].Port
		if got != want || port != httpsPort {
			t.Errorf("beside a router on %q, the marker is on %q and is requested on port %d", served, got, port)
		}
	}
}
