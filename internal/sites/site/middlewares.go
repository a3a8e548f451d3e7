package site

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"

	"skep/api"
)

// exampleRetry is the middleware of the example proxy that tries another replica.
const exampleRetry = "next-replica"

// beforeServiceMiddlewares matches the tags before 3.7, which introduced the middlewares of services.
var beforeServiceMiddlewares = regexp.MustCompile(`traefik:v?(2|3\.[0-6])\b`)

func (p *provider) lacksServiceMiddlewares() bool {
	return p.name() == "docker" || beforeServiceMiddlewares.MatchString(p.GetSpec().GetTask().GetContainer().GetImage())
}

// middlewareMistake returns why Traefik cannot use the middlewares of one of its services, or nil.
func (p *provider) middlewareMistake(service declaration) *Mistake {
	label := service.label("middlewares")
	for _, reference := range service.options.list("middlewares") {
		if p.lacksServiceMiddlewares() {
			return &Mistake{Cause: "Traefik before 3.7 ignores a service with the label " + label, Remedy: "remove the label, or upgrade the proxy"}
		}
		if remedy := p.unresolved(service.protocol, middlewareKind, reference); remedy != "" {
			return &Mistake{Cause: "its label " + label + " names the unknown middleware " + reference + ", so visitors get 404", Remedy: remedy}
		}
	}
	return nil
}

// unusedLogin returns a mistake if a service with routers declares a login or an allow list that no service refers to.
// Traefik may have other routers, such as those of a project that still runs under Compose.
func (p *provider) unusedLogin(middleware declaration) *Mistake {
	guards := slices.ContainsFunc([]string{"basicauth", "digestauth", "forwardauth", "ipallowlist", "ipwhitelist"}, middleware.options.enables)
	if !guards || len(middleware.owner.declared(middleware.protocol, routerKind)) == 0 {
		return nil
	}
	uses := func(d declaration) bool { return d.options.usesMiddleware(middleware.name) }
	if p.options.usesMiddleware(middleware.name) || slices.ContainsFunc(p.declarations, uses) {
		return nil
	}
	remedy := "add it to the middlewares of each router that it should protect"
	// The service that declares a forwardauth usually serves the login page, which must stay open.
	protectsOwnSite := Declared(middleware.owner.stored.GetSpec()) && !middleware.options.enables("forwardauth")
	if protectsOwnSite {
		remedy = "add " + middleware.name + " to the label traefik.http.routers.site.middlewares"
	}
	return &Mistake{
		Effect: Unprotected, MayBeIntended: true,
		Cause:  "no router in the swarm's services uses its " + middleware.String(),
		Remedy: "unless a container outside the swarm or a file of Traefik uses it, " + remedy,
	}
}

// bypassedBySite returns a mistake if the router of x-skep competes with one of the same service that has other middlewares.
func (p *provider) bypassedBySite(router, other declaration) *Mistake {
	ofSite := other.owner == router.owner && strings.HasPrefix(other.name, RouteName(""))
	competes := router.options["priority"] == other.options["priority"] && p.listenTogether(router.options, other.options)
	own := router.options.list("middlewares")
	if !ofSite || !competes || len(common(own, other.options.list("middlewares"))) == len(own) {
		return nil
	}
	return &Mistake{
		Effect: Unprotected, Topic: "the middlewares of " + router.String(),
		Cause:  "its " + router.String() + " has a host of x-skep, so visitors may bypass that router's middlewares",
		Remedy: "remove the router's rule, so that its options apply to the site",
	}
}

// usesMiddleware reads the lists of routers, services, chains and entry points alike.
func (s settings) usesMiddleware(name string) bool {
	isIt := func(reference string) bool { return localName(reference) == strings.ToLower(name) }
	for option := range s {
		if strings.Contains(option, "middlewares") && slices.ContainsFunc(s.list(option), isIt) {
			return true
		}
	}
	return false
}

// filesLack reports whether Traefik certainly reads no file that declares a name: it has no file provider, or that
// reads a config in which the name does not occur.
func (p *provider) filesLack(name string) bool {
	if !p.optionsKnown || p.options["providers.file.directory"] != "" {
		return false
	}
	config := p.fileConfig()
	if config == nil {
		return p.options["providers.file.filename"] == ""
	}
	// The answers for chosen names would reveal the text of a config that the reader may not see.
	mayAsk := p.sees(config) || name == exampleRetry
	text := config.GetSpec().GetData()
	isTemplate := bytes.Contains(text, []byte("{{"))
	return mayAsk && !isTemplate && !bytes.Contains(text, []byte(name))
}

// fileConfig returns the config that the file provider reads, or nil.
func (p *provider) fileConfig() *api.Config {
	for _, reference := range p.GetSpec().GetTask().GetContainer().GetConfigs() {
		config, exists := p.snapshot.Configs.Get(reference.GetConfigId())
		if exists && path.Join("/", reference.GetFile().GetName()) == p.options["providers.file.filename"] {
			return config
		}
	}
	return nil
}
