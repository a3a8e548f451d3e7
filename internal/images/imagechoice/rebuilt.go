package imagechoice

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/images/registry"
	"skep/internal/service/pin"
)

// A tag gets a new digest whenever any of its platforms is rebuilt. Under 'up', that restarts no service on the same image.

// Comparison asks for which platforms a tag has kept its image.
type Comparison struct {
	// Newest has the tag and its present digest. Deployed is only a digest.
	Newest, Deployed string
}

// Comparisons returns those that the choice needs once Lookups is complete, each with a service that uses the image.
func (f *Facts) Comparisons() map[Comparison]string {
	needed := map[Comparison]string{}
	for _, s := range f.situations() {
		if c, hasMoved := s.comparison(); hasMoved {
			needed[c] = s.name
		}
	}
	return needed
}

func (s situation) comparison() (_ Comparison, hasMoved bool) {
	if !s.Mode.IsUp() || strings.Contains(s.tag, "@") {
		return Comparison{}, false
	}
	c := Comparison{Newest: s.Lookups[s.tag].Image, Deployed: digestFor(s.deployed, s.tag)}
	return c, c.Newest != "" && c.Deployed != "" && c.Newest != imageOf(s.deployed)
}

// hasNewestOnItsNodes reports whether the tag has moved, and still has the deployed image for every node that may run the service.
func (s situation) hasNewestOnItsNodes() bool {
	c, hasMoved := s.comparison()
	if !hasMoved {
		return false
	}
	// The leader pins some services to a node, which their files do not show.
	constraints := slices.Clone(s.Spec.GetTask().GetPlacement().GetConstraints())
	for _, constraint := range s.deployed.GetTask().GetPlacement().GetConstraints() {
		if pin.Parse(constraint) != "" {
			constraints = append(constraints, constraint)
		}
	}
	return registry.SameOnNodes(s.Unchanged[c], s.Nodes, &api.Placement{Constraints: constraints})
}

func (s situation) hasRequestedImage() bool { return s.asks() && s.hasNewestOnItsNodes() }
