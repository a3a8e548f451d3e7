package model

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
)

// RuntimeContainer is the runtime of container tasks, and the default for nodes that advertise
// none.
const RuntimeContainer = "container"

// Packs reports whether s uses the binpack strategy.
func Packs(s *api.Service) bool { return state.Packs(s.GetSpec()) }

// maxLevels is the maximum nesting depth of spread preferences. It bounds the scheduler's
// memory, which grows with levels times nodes.
const maxLevels = 64

// Level is a node or engine label that tasks are spread over.
type Level struct {
	attribute attribute
	label     string
}

// Levels returns p's spread levels, outermost first. It skips duplicates and descriptors that are
// not labels.
func Levels(p *api.Placement) []Level {
	var levels []Level
	for _, preference := range p.GetPreferences() {
		l, ok := levelOf(preference)
		if ok && len(levels) < maxLevels && !slices.Contains(levels, l) {
			levels = append(levels, l)
		}
	}
	return levels
}

func levelOf(p *api.PlacementPreference) (Level, bool) {
	attribute, label := attributeOf(p.GetSpread().GetSpreadDescriptor())
	return Level{attribute, label}, label != ""
}

// Value returns node's value for the label, or "" if it has none.
func (l Level) Value(node *api.Node) string {
	if l.attribute == engineLabel {
		return node.GetDescription().GetEngine().GetLabels()[l.label]
	}
	return node.GetSpec().GetAnnotations().GetLabels()[l.label]
}

// Suits reports whether node satisfies spec's runtime, platforms, constraints, Docker socket, image and host
// settings. It does not consider resources or availability.
func Suits(node *api.Node, spec *api.TaskSpec) bool {
	if lacksReadSocket(node, spec) || pair.LacksImage(node, spec.GetContainer().GetImage()) || len(pair.Lacks(node, spec)) > 0 {
		return false
	}
	p := spec.GetPlacement()
	return HasRuntime(node, RuntimeOf(spec)) && RunsOn(node.GetDescription().GetPlatform(), p.GetPlatforms()) && MeetsConstraints(node, p)
}

// HasRuntime reports whether node advertises runtime, ignoring case. A node that advertises none
// is a Docker Engine and runs containers.
func HasRuntime(node *api.Node, runtime string) bool {
	listed := false
	for _, p := range node.GetDescription().GetEngine().GetPlugins() {
		if p.GetType() == "Runtime" {
			listed = true
			if strings.EqualFold(p.GetName(), runtime) {
				return true
			}
		}
	}
	return !listed && strings.EqualFold(runtime, RuntimeContainer)
}

// MeetsConstraints reports whether node satisfies all of p's constraints. It returns false if one
// is malformed.
func MeetsConstraints(node *api.Node, p *api.Placement) bool {
	constraints, err := ParseConstraints(p.GetConstraints())
	return err == nil && !slices.ContainsFunc(constraints, func(c Constraint) bool { return !c.Matches(node) })
}
