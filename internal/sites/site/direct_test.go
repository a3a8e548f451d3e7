package site

import "testing"

func TestForwardedPath(t *testing.T) {
	t.Parallel()
	for middlewares, want := range map[string]string{"": "/api", "strip": "/", "strip@swarm, add": "/v1/", "fixed": "/page"} {
		labels := settings{
			"http.routers.api.rule":                       "Host(`shop.example`) && PathPrefix(`/api`)",
			"http.routers.api.middlewares":                middlewares,
			"http.middlewares.strip.stripprefix.prefixes": "/other, /api",
			"http.middlewares.add.addprefix.prefix":       "/v1",
			"http.middlewares.fixed.replacepath.path":     "/page",
		}
		if got := labels.forwardedPath(labels.sites()[0]); got != want {
			t.Errorf("%q: got %s, want %s", middlewares, got, want)
		}
	}
}
