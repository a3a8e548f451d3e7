package site

import (
	"bytes"
	"path"
	"regexp"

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
