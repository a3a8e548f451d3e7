package rights

import (
	"slices"
	"strings"

	"skep/api/skep"
)

// Common returns the rights that both a and b give, or nil if no role can express them.
func Common(a, b *skep.Rights) *skep.Rights {
	switch {
	case b.GetRole() == skep.Rights_ADMIN:
		return a
	case a.GetRole() == skep.Rights_ADMIN:
		return b
	case a.GetRole() != b.GetRole():
		return nil
	case len(uncovered(a, b)) == 0:
		return a
	}
	common := &skep.Rights{Role: a.GetRole(), Grants: &skep.Grants{}}
	lost := slices.Concat(uncovered(a, b), uncovered(b, a))
	for _, g := range slices.Concat(GrantsOf(a), GrantsOf(b)) {
		if !slices.Contains(lost, g) && !g.coveredBy(common) {
			g.addTo(common)
		}
	}
	if len(common.Stacks) == 0 {
		return nil
	}
	return common
}

// uncovered returns the grants of r that allow something which other does not.
func uncovered(r, other *skep.Rights) []Grant {
	return slices.DeleteFunc(GrantsOf(r), func(g Grant) bool { return g.coveredBy(other) })
}

// coveredBy reports whether r allows all that g does.
func (g Grant) coveredBy(r *skep.Rights) bool {
	return slices.ContainsFunc(GrantsOf(r), func(wider Grant) bool { return wider.Same(g) || wider.includes(g) })
}

// includes reports whether g is a wider form of another grant, as a range is of one of its ports.
func (g Grant) includes(other Grant) bool {
	if g.Kind != other.Kind {
		return false
	}
	switch g.Kind {
	case BindGrant:
		return other.Value == g.Value+readOnlySuffix
	case RegistryGrant:
		return strings.HasPrefix(other.Value, g.Value+"/")
	case CapabilityGrant:
		return CapabilityName(g.Value) == allCapabilities
	case PortGrant:
		outer, _ := parsePorts(g.Value) // stored grants are valid
		inner, _ := parsePorts(other.Value)
		return outer.protocol == inner.protocol && outer.first <= inner.first && inner.last <= outer.last
	default:
		return false
	}
}

// addTo adds g to r, whose Grants must be set.
func (g Grant) addTo(r *skep.Rights) {
	switch g.Kind {
	case ExecGrant:
		r.Grants.Exec = true
	case DockerAPIGrant:
		r.Grants.DockerApi = true
	default:
		list := g.Kind.List(r)
		*list = append(*list, g.Value)
	}
}
