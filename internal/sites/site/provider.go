package site

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// beforeSwarmLabels matches the tags before 3.2.2, which introduced the labels traefik.swarm.*.
var beforeSwarmLabels = regexp.MustCompile(`traefik:v?(2|3\.[01]|3\.2\.[01])\b`)

// provider is what one Traefik makes of the labels of all services. Its Service is nil if no Traefik is known.
type provider struct {
	Proxy
	snapshot *store.Snapshot
	sees     Viewer
	// optionsKnown is false if Traefik may read a file, which then replaces its arguments and environment.
	optionsKnown bool
	declarations []declaration
	byIdentity   map[identity][]declaration
	byRoute      map[route][]declaration
	patterns     []pattern
}

func newProvider(s *store.Snapshot, proxy *api.Service, sees Viewer, services []*labelledService) *provider {
	p := &provider{snapshot: s, sees: sees, byIdentity: map[identity][]declaration{}, byRoute: map[route][]declaration{}}
	p.Proxy = Proxy{Service: proxy, options: optionsOf(proxy.GetSpec().GetTask())}
	if p.mayReadConfigFile() {
		p.options = nil
	}
	p.optionsKnown = p.options.enables("providers")
	onLocalNetwork := len(state.LocalNetworksOf(proxy.GetSpec().GetTask())) > 0 // where only the docker provider can route
	readsContainers := p.name() == "" && (p.optionsKnown || onLocalNetwork)
	if readsContainers {
		p.Proxy, p.optionsKnown = Proxy{}, false
	}
	for _, svc := range services {
		if p.exclusion(svc) != nil || p.rejection(svc) != nil {
			continue
		}
		for _, d := range svc.declarations {
			if d.lacksService() {
				continue
			}
			p.byIdentity[d.identity] = append(p.byIdentity[d.identity], d)
			p.declarations = append(p.declarations, d)
			for _, r := range d.routes() {
				p.byRoute[r.key()] = append(p.byRoute[r.key()], d)
			}
			if pattern, isPattern := p.patternOf(d); isPattern {
				p.patterns = append(p.patterns, pattern)
			}
		}
	}
	return p
}

// name returns what Traefik calls the provider: "swarm" in version 3, "docker" in version 2, and "" if that is unknown.
func (p *provider) name() string {
	switch {
	case p.options.enables("providers.swarm"):
		return "swarm"
	case p.options.enables("providers.docker.swarmmode"):
		return "docker"
	}
	return ""
}

func (p *provider) option(name string) string { return p.options["providers."+p.name()+"."+name] }

func (p *provider) lacksSwarmLabels() bool {
	return p.name() == "docker" || beforeSwarmLabels.MatchString(p.GetSpec().GetTask().GetContainer().GetImage())
}

// exclusion returns why Traefik does not select a service, or nil.
func (p *provider) exclusion(svc *labelledService) *Mistake {
	if strings.EqualFold(p.option("exposedbydefault"), "false") && !svc.labels.enables("enable") {
		return &Mistake{Cause: "Traefik ignores services that are not enabled", Remedy: "set the service label traefik.enable=true", MayBeIntended: true}
	}
	hasLabel := func(c call) truth {
		value := svc.stored.GetSpec().GetAnnotations().GetLabels()[c.args[0]]
		if c.name == "label" {
			return truthOf(value == c.args[len(c.args)-1])
		}
		return c.matches(value)
	}
	if constraints := parseExpression(p.option("constraints")); constraints.value(constraints.root, hasLabel) == no {
		return &Mistake{Cause: "Traefik's constraints exclude the service", Remedy: "add the service label that they ask for", MayBeIntended: true}
	}
	return nil
}

// rejection returns why Traefik ignores all labels of a service, or nil.
func (p *provider) rejection(svc *labelledService) *Mistake {
	if svc.labels.enables("docker") && svc.labels.enables("swarm") && !p.lacksSwarmLabels() {
		return &Mistake{Cause: "Traefik ignores a service with both traefik.docker.* and traefik.swarm.* labels", Remedy: "keep only traefik.swarm.*"}
	}
	if svc.unknownLabel != "" {
		return &Mistake{Cause: "Traefik ignores a service with the unknown label " + svc.unknownLabel, Remedy: "correct or remove that label"}
	}
	if p.Service == nil {
		return nil // a provider that reads containers finds the port itself
	}
	for _, d := range svc.declarations {
		name := d.name
		hasPort := d.options["loadbalancer.server.port"] != "" || d.options["loadbalancer.server.url"] != ""
		if d.kind != serviceKind {
			name = strings.ReplaceAll(store.NameOf(svc.stored), ".", "-")
			needsNone := d.kind == middlewareKind && d.protocol != "http"
			hasPort = needsNone || len(svc.declared(d.protocol, serviceKind)) > 0
		}
		if !hasPort {
			label := "traefik." + d.protocol + ".services." + name + ".loadbalancer.server.port"
			return &Mistake{Cause: "no label tells Traefik the port", Remedy: "set the service label " + label}
		}
	}
	return nil
}

// routerMistake returns why Traefik drops a router whatever its name, or nil.
func (p *provider) routerMistake(router declaration) *Mistake {
	dropped := func(reason, remedy string) *Mistake {
		return &Mistake{Cause: fmt.Sprintf("its %v %s, so Traefik drops it", router.identity, reason), Remedy: remedy}
	}
	version3 := p.name() == "swarm" && p.ruleSyntax(router) != "v2"
	if router.protocol == "http" && !validRule(router.options["rule"], version3) {
		return dropped("has an invalid rule", "write it like Host(`a.example`) || Host(`b.example`)")
	}
	if router.lacksService() {
		return dropped("could lead to several services", "set the service label "+router.label("service"))
	}
	entryPoints := router.options.list("entrypoints")
	if len(entryPoints) > 0 && !slices.ContainsFunc(entryPoints, p.mayHaveEntryPoint) {
		return dropped("names the unknown entry point "+entryPoints[0], "name one that the proxy has, or remove the label")
	}
	for _, option := range []string{"service", "middlewares"} {
		kind := strings.TrimSuffix(option, "s")
		for _, reference := range router.options.list(option) {
			if remedy := p.unresolved(router.protocol, kind, reference); remedy != "" {
				return dropped("names the unknown "+kind+" "+reference, remedy)
			}
		}
	}
	return nil
}

func (p *provider) ruleSyntax(router declaration) string {
	return cmp.Or(router.options["rulesyntax"], p.options["core.defaultrulesyntax"])
}

func (d declaration) lacksService() bool {
	return d.kind == routerKind && d.options["service"] == "" && len(d.owner.declared(d.protocol, serviceKind)) > 1
}

func (p *provider) mayHaveEntryPoint(name string) bool {
	all := p.options.sections("entrypoints.")
	return !p.optionsKnown || len(all) == 0 || name == "traefik" || all[strings.ToLower(name)] != nil
}

// unresolved returns a remedy if a reference is known to lead nowhere.
func (p *provider) unresolved(protocol, kind, reference string) (remedy string) {
	name, source, _ := strings.Cut(reference, "@")
	if source == "docker" && p.optionsKnown && !p.options.enables("providers.docker") {
		return "replace @docker with @swarm"
	}
	if source == "file" && p.filesLack(name) {
		return "remove it from the label, or declare it in the proxy's file provider, as examples/https/proxy does"
	}
	fromLabels := source == "" || source == p.name()
	if fromLabels && p.Service != nil && len(p.byIdentity[identity{protocol, kind, name}]) == 0 {
		return "correct the name, or declare it in the labels of a running service"
	}
	return ""
}
