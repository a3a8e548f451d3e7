package site

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"skep/api"
)

const routerKind, serviceKind, middlewareKind = "router", "service", "middleware"

var (
	dynamicLabel = regexp.MustCompile(`(?i)^traefik\.(http|tcp|udp)\.`)
	// knownLabel checks the first level of the options of routers and services, where most typing errors are.
	knownLabel = regexp.MustCompile(`(?i)^traefik\.\w+\.(middlewares\.[^.]+\.\w+|services\.[^.]+\.(loadbalancer|middlewares)|` +
		`routers\.[^.]+\.(rule|rulesyntax|entrypoints|middlewares|service|priority|tls|observability|respondingtimeouts))(\.|$)`)
	// skippedLabel has options that Traefik knows, but does not take from labels.
	skippedLabel = regexp.MustCompile(`(?i)^traefik\.\w+\.(serverstransports\.|routers\.[^.]+\.parentrefs)`)
)

// identity is unique within one Traefik, across all stacks. The name is case-sensitive.
type identity struct{ protocol, kind, name string }

func (id identity) String() string { return "Traefik " + id.kind + " " + id.name }

// label returns the label that sets an option.
func (id identity) label(option string) string {
	return "traefik." + id.protocol + "." + id.kind + "s." + id.name + "." + option
}

// declaration is a router, service or middleware in the labels of a service.
type declaration struct {
	identity
	owner   *labelledService
	options settings
}

// labelledService is a service with what its labels declare.
type labelledService struct {
	stored       *api.Service
	labels       settings
	declarations []declaration
	unknownLabel string
}

func readLabels(stored *api.Service) *labelledService {
	labels := stored.GetSpec().GetAnnotations().GetLabels()
	svc := &labelledService{stored: stored, labels: settingsOf(labels)}
	if svc.labels == nil {
		return svc
	}
	sections := map[string]settings{}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if !dynamicLabel.MatchString(key) || skippedLabel.MatchString(key) {
			continue
		}
		if !knownLabel.MatchString(key) {
			svc.unknownLabel = key
			continue
		}
		parts := strings.SplitN(strings.ToLower(key), ".", 5)
		section := strings.Join(parts[:4], ".")
		if sections[section] == nil { // within one service, the first spelling of a name stands for all
			sections[section] = settings{}
			id := identity{parts[1], strings.TrimSuffix(parts[2], "s"), strings.Split(key, ".")[3]}
			svc.declarations = append(svc.declarations, declaration{id, svc, sections[section]})
		}
		sections[section][parts[4]] = labels[key]
	}
	for _, d := range svc.declarations {
		if services := svc.declared(d.protocol, serviceKind); d.kind == routerKind && d.options["service"] == "" && len(services) == 1 {
			d.options["service"] = services[0].name
		}
	}
	return svc
}

func (svc *labelledService) declared(protocol, kind string) (found []declaration) {
	for _, d := range svc.declarations {
		if d.protocol == protocol && d.kind == kind {
			found = append(found, d)
		}
	}
	return found
}

// list splits an option with several values.
func (s settings) list(option string) []string {
	return strings.Fields(strings.ReplaceAll(s[option], ",", " "))
}

// canonical removes the differences in spelling that mean nothing to Traefik.
func (s settings) canonical() settings {
	result := settings{}
	for option, value := range s {
		switch {
		case strings.EqualFold(value, "false"):
		case !strings.EqualFold(value, "true"):
			result[option] = strings.ReplaceAll(value, ", ", ",")
		case len(s.sections(option+".")) == 0:
			result[option] = "true"
		}
	}
	return result
}
