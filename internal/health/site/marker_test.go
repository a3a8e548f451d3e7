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
		m := &Marker{site: Site{routers: []settings{c.router}}}
		if got := m.mayDelayTCP(Proxy{options: optionsOf(spec)}); got != c.delays {
			t.Errorf("with %s and the router %v: got %v", c.options, c.router, got)
		}
	}
}
