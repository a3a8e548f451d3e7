package plan

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/access"
	"skep/internal/stack/apply"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file warns of a deployment that collides with another project.

// warnOfNeighbours adds its warnings to the changes of a valid plan.
func warnOfNeighbours(ctx context.Context, r *apply.Request, p *Prediction) {
	if r.Options.Rollback || len(p.Plan.Problems) > 0 {
		return
	}
	changes := serviceChanges(p.Plan.Changes)
	if stranger, warning := otherProject(r, p.Before); warning != "" {
		changes[stranger].Warnings = append(changes[stranger].Warnings, warning)
	}
	taken := routesOutside(p.Before, r.Options.Name)
	for _, spec := range r.Specs() {
		c := changes[spec.Annotations.Name]
		old, _ := p.Before.Services.Named(spec.Annotations.Name)
		for _, own := range routesOf(spec) {
			i := slices.IndexFunc(taken, own.collides)
			if i < 0 || slices.ContainsFunc(routesOf(old.GetSpec()), own.collides) {
				continue
			}
			other := "the service " + taken[i].service
			if access.From(ctx).Restricted() {
				other = "a service of another stack"
			}
			c.Warnings = append(c.Warnings, fmt.Sprintf("its Traefik router %.80s has the same rule as %s, "+
				"so either may get the requests; change the rule, or remove the other one", own.router, other))
		}
	}
}

func repositoryOf(spec *api.ServiceSpec) string {
	return state.RepositoryOf(spec.GetTask().GetContainer().GetImage())
}

// otherProject returns a warning for one of the declared services if the stack seems to belong to another project:
// at least half of its services have images that the files lack, and the files bring others.
func otherProject(r *apply.Request, before *store.Snapshot) (service, warning string) {
	deployed := slices.DeleteFunc(object.ServicesOf(before, r.Options.Name), func(v *api.Service) bool {
		return slices.Contains(r.Options.InactiveServices, store.NameOf(v))
	})
	running, wanted := map[string]bool{}, map[string]bool{}
	for _, spec := range r.Specs() {
		wanted[repositoryOf(spec)] = true
	}
	var foreign []string
	for _, v := range deployed {
		running[repositoryOf(v.Spec)] = true
		if !wanted[repositoryOf(v.Spec)] {
			foreign = append(foreign, store.NameOf(v))
		}
	}
	stranger := slices.IndexFunc(r.Specs(), func(spec *api.ServiceSpec) bool { return !running[repositoryOf(spec)] })
	onlyNewImage := len(foreign) == 1 && r.Declares(store.KindService, foreign[0]) && len(deployed) == len(r.Services)
	if stranger < 0 || len(foreign) == 0 || 2*len(foreign) < len(deployed) || onlyNewImage {
		return "", ""
	}
	slices.Sort(foreign)
	return r.Services[stranger].Spec.Annotations.Name, fmt.Sprintf("these files look like another project than the one "+
		"that runs as %s, with %s, and the two would share services and volumes of the same name; if so, give this stack another name",
		r.Options.Name, abridged(foreign))
}

// route is a Traefik router of a service.
type route struct {
	service, router string
	// match is the protocol and the rule.
	match       string
	entryPoints []string
}

var ruleLabel = regexp.MustCompile(`(?i)^(traefik\.(http|tcp)\.routers\.([^.]+)\.)rule$`)

func routesOf(spec *api.ServiceSpec) []route {
	labels := spec.GetAnnotations().GetLabels()
	if labels["traefik.enable"] == "false" {
		return nil
	}
	var routes []route
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		parts := ruleLabel.FindStringSubmatch(key)
		if parts == nil {
			continue
		}
		entryPoints := labels[parts[1]+"entrypoints"] + "," + labels[parts[1]+"entryPoints"]
		routes = append(routes, route{
			service: spec.Annotations.Name, router: parts[3], match: parts[2] + strings.Join(strings.Fields(labels[key]), ""),
			entryPoints: strings.Fields(strings.ReplaceAll(entryPoints, ",", " ")),
		})
	}
	return routes
}

// routesOutside returns the routes of the services that do not belong to a stack, sorted by service.
func routesOutside(s *store.Snapshot, stack string) []route {
	var routes []route
	for v := range s.Services.All() {
		if v.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] != stack {
			routes = append(routes, routesOf(v.Spec)...)
		}
	}
	slices.SortStableFunc(routes, func(a, b route) int { return strings.Compare(a.service, b.service) })
	return routes
}

// collides reports whether two routes match the same requests. One without entry points listens on all.
func (r route) collides(other route) bool {
	shared := slices.ContainsFunc(r.entryPoints, func(name string) bool { return slices.Contains(other.entryPoints, name) })
	return r.match == other.match && (shared || len(r.entryPoints) == 0 || len(other.entryPoints) == 0)
}

// abridged lists the first names and counts the rest.
func abridged(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
