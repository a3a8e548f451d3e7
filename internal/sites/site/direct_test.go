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

func TestWhichLabelsMayTakeAPathElsewhere(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]bool{
		"Host(`shop.example`)": false, "Host(`other.example`) && PathPrefix(`/auth`)": false,
		"Host(`Shop.example`) && PathPrefix(`/auth`)": true, "HostRegexp(`.+`) && Path(`/login`)": true,
	} {
		if got := (settings{"http.routers.auth.rule": rule}).mayRouteByPath("shop.example"); got != want {
			t.Errorf("%s: got %t", rule, got)
		}
	}
	for middlewares, want := range map[string]bool{"": false, "retry": false, "retry, strip": true, "unknown@file": true} {
		labels := settings{
			"http.routers.web.rule":                       "Host(`shop.example`)",
			"http.routers.web.middlewares":                middlewares,
			"http.middlewares.retry.retry.attempts":       "3",
			"http.middlewares.strip.stripprefix.prefixes": "/app",
		}
		if got := labels.mayRewritePaths(labels.sites()[0]); got != want {
			t.Errorf("%q: got %t", middlewares, got)
		}
	}
}
