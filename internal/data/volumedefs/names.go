package volumedefs

import (
	"slices"
	"strings"

	"skep/api"
	"skep/model/template"
	"skep/store"
)

// The wildcards in a name. No engine accepts these characters.
const (
	anySlot   = '#'
	anyIDByte = '?'
	anyID     = "?????????????????????????"
)

// Named reports whether m mounts a volume that outlives its task.
func Named(m *api.Mount) bool { return m.GetType() == api.Mount_VOLUME && m.GetSource() != "" }

// MayChange reports whether a container can put files into the source of m. An engine fills an empty volume from the
// image even for a read-only mount.
func MayChange(m *api.Mount) bool {
	return !m.GetReadonly() || Named(m) && !m.GetVolumeOptions().GetNocopy()
}

// Names returns the names that the volume of m can have in the tasks of a service, on the present
// nodes. They may have wildcards; compare them with [AnyOverlap].
func Names(s *store.Snapshot, spec *api.ServiceSpec, m *api.Mount) []string {
	source := m.GetSource()
	if !strings.Contains(source, "{{") {
		return []string{source}
	}
	nodes := []*api.Node{nil}
	if strings.Contains(source, "Node") {
		nodes = slices.Collect(s.Nodes.All())
	}
	slots := []string{string(anySlot)}
	if spec.GetReplicated() == nil { // a task without a slot gets the ID of its node instead
		slots = append(slots, anyID)
	}
	var names []string
	for _, n := range nodes {
		for _, slot := range slots {
			if name, ok := expand(source, spec.GetAnnotations(), n, slot); ok {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// expand returns false if the template fails, so that a node would reject the task.
func expand(source string, service *api.Annotations, n *api.Node, slot string) (string, bool) {
	name, err := template.Data{
		Service: template.Service{ID: anyID, Name: service.GetName(), Labels: service.GetLabels()},
		Node:    template.NodeOf(anyID, n.GetDescription()),
		Task:    template.Task{ID: anyID, Name: service.GetName() + "." + slot + "." + anyID, Slot: slot},
	}.Expand(source)
	return name, err == nil && name != ""
}

// AnyOverlap reports whether one volume could have one of names and one of others.
func AnyOverlap(names []string, others ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return overlap(name, other) })
	})
}

func overlap(a, b string) bool {
	const wildcards = string(anySlot) + string(anyIDByte)
	if !strings.ContainsAny(a, wildcards) && !strings.ContainsAny(b, wildcards) {
		return a == b
	}
	type position struct{ a, b int }
	seen, open := map[position]bool{}, []position{{0, 0}}
	for len(open) > 0 {
		p := open[len(open)-1]
		open = open[:len(open)-1]
		if p.a == len(a) && p.b == len(b) {
			return true
		}
		if seen[p] || p.a == len(a) || p.b == len(b) || !sameByte(a[p.a], b[p.b]) {
			continue
		}
		seen[p] = true
		open = append(open, position{p.a + 1, p.b + 1})
		if a[p.a] == anySlot { // it may have more digits
			open = append(open, position{p.a, p.b + 1})
		}
		if b[p.b] == anySlot {
			open = append(open, position{p.a + 1, p.b})
		}
	}
	return false
}

func sameByte(a, b byte) bool { return a == b || covers(a, b) || covers(b, a) }

func covers(wildcard, c byte) bool {
	digit := c == anySlot || '0' <= c && c <= '9'
	return wildcard == anySlot && digit || wildcard == anyIDByte && (digit || 'a' <= c && c <= 'z')
}
