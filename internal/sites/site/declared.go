package site

import (
	"bytes"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// ProxyNetwork connects the proxy with the sites that x-skep declares.
const ProxyNetwork = "proxy"

// RouteName returns the name of the Traefik router and service that x-skep gives a service. It is as unique as the
// service's full name. The leader knows such a site by it, because older leaders would refuse a new reserved label.
func RouteName(service string) string { return "x-skep-" + service }

func routeOf(spec *api.ServiceSpec) identity {
	return identity{"http", serviceKind, RouteName(spec.GetAnnotations().GetName())}
}

// Declared reports whether a service has a site from x-skep.
func Declared(spec *api.ServiceSpec) bool {
	return state.IsProject(spec) && spec.GetAnnotations().GetLabels()[routeOf(spec).label("loadbalancer.server.port")] != ""
}

// AddRetry gives a site from x-skep the retry of the example proxy, if each of its proxies is known to have that.
// Any other proxy would answer 404. The retry comes last, so that it repeats none of the user's middlewares.
func AddRetry(s *store.Snapshot, spec *api.ServiceSpec) {
	if !Declared(spec) || RetryLosesAnswers(spec) || !proxiesDeclare(s, spec, exampleRetry) {
		return
	}
	labels, label := spec.Annotations.Labels, routeOf(spec).label("middlewares")
	if own := settings(labels).list(label); !slices.Contains(own, RetryMiddleware) {
		labels[label] = strings.Join(append(own, RetryMiddleware), ",")
	}
}

// RetryLosesAnswers reports whether Traefik may speak HTTP/2 to a site from x-skep. Its retry then discards an answer
// that arrives before it has noted the request as sent, and the visitor gets an empty 200.
func RetryLosesAnswers(spec *api.ServiceSpec) bool {
	if !Declared(spec) {
		return false
	}
	services := settingsOf(spec.GetAnnotations().GetLabels()).sections("http.services.")
	scheme := strings.ToLower(services[strings.ToLower(routeOf(spec).name)]["loadbalancer.server.scheme"])
	return scheme == "h2c" || scheme == "https"
}

// RetryMiddleware is how a label refers to that retry.
const RetryMiddleware = exampleRetry + "@file"

// proxiesDeclare reports whether a service has proxies, and each has a name of the example proxy in its file.
func proxiesDeclare(s *store.Snapshot, spec *api.ServiceSpec, name string) bool {
	proxies := Service{Service: &api.Service{Spec: spec}}.Proxies(s, Proxies(s))
	lacksName := func(p Proxy) bool { return !newProvider(s, p.Service, nil, nil).declares(name) }
	return len(proxies) > 0 && !slices.ContainsFunc(proxies, lacksName)
}

func (p *provider) declares(name string) bool {
	if p.lacksServiceMiddlewares() || p.options["providers.file.directory"] != "" {
		return false
	}
	for line := range bytes.Lines(p.fileConfig().GetSpec().GetData()) {
		if setting, _, _ := bytes.Cut(line, []byte("#")); bytes.Contains(setting, []byte(name+":")) {
			return true
		}
	}
	return false
}
