package problem

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
)

// usualSettling also gives a new leader time to learn the facts.
const usualSettling = time.Minute

// Kind is a kind of problem.
type Kind int

// declaration holds what all problems of a kind have in common.
type declaration struct {
	name     string
	severity skep.Problem_Severity
	// worst is set if a problem can get worse than severity.
	worst skep.Problem_Severity
	// settling replaces usualSettling.
	settling time.Duration
	// remedy may contain {name}, which stands for the problem's node, service or other object. A command in it
	// is in single quotes, and must work when pasted.
	remedy string
	// hides lists the kinds that this one includes, or keeps from being observed, on the same object.
	hides []Kind
}

// Kinds returns all kinds.
func Kinds() []Kind {
	all := make([]Kind, kindCount)
	for i := range all {
		all[i] = Kind(i)
	}
	return all
}

// KindOf returns the kind of the problem with the given ID. It is unknown if a newer manager made the ID.
func KindOf(id string) (_ Kind, known bool) {
	name, _, _ := strings.Cut(id, "/")
	i := slices.IndexFunc(declarations[:], func(d declaration) bool { return d.name == name })
	return Kind(i), i >= 0
}

// String returns the name of k, such as "node-down".
func (k Kind) String() string { return declarations[k].name }

// ID returns the ID of a problem of this kind. The object is empty for a problem of the whole swarm.
func (k Kind) ID(object string) string {
	if object == "" {
		return k.String()
	}
	return k.String() + "/" + object
}

// Severity returns the usual severity of a problem of this kind.
func (k Kind) Severity() skep.Problem_Severity { return declarations[k].severity }

// Worst returns the highest severity that a problem of this kind can reach.
func (k Kind) Worst() skep.Problem_Severity { return max(declarations[k].worst, k.Severity()) }

// Remedy returns what to do about a problem of the named object.
func (k Kind) Remedy(name string) string {
	return strings.ReplaceAll(declarations[k].remedy, "{name}", name)
}

// Settling returns how long the problem with the given ID must last, or be gone, before a notification says so.
func Settling(id string) time.Duration {
	if k, known := KindOf(id); known {
		return cmp.Or(declarations[k].settling, usualSettling)
	}
	return usualSettling
}

// Unresolved returns the IDs that must not be reported as resolved: those of the problems of a report, and of
// the problems that they hide. A certificate that was about to expire has not recovered by expiring. A problem
// that is usually a note has recovered once it is one again.
func Unresolved(problems []*skep.Problem) map[string]bool {
	ids := make(map[string]bool, len(problems))
	for _, p := range problems {
		k, known := KindOf(p.Id)
		if known && p.Severity == note && k.Severity() == note && k.Worst() > note {
			continue
		}
		if ids[p.Id] = true; known {
			_, object, _ := strings.Cut(p.Id, "/")
			for _, hidden := range declarations[k].hides {
				ids[hidden.ID(object)] = true
			}
		}
	}
	return ids
}

// AboutSite reports whether p says that a site or a port cannot be reached.
func AboutSite(p *skep.Problem) bool {
	kind, known := KindOf(p.Id)
	return known && (kind == SiteFailing || kind == ServiceNotListening)
}

// WorstFirst orders problems by severity, and then puts those first that visitors notice.
func WorstFirst(x, y *skep.Problem) int {
	switch {
	case x.Severity != y.Severity, AboutSite(x) == AboutSite(y):
		return int(y.Severity - x.Severity)
	case AboutSite(x):
		return -1
	}
	return 1
}
