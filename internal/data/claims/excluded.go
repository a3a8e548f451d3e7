package claims

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/store"
)

// Excluded reports whether svc, which may be nil, leaves a mount out of backups by name. The mount keeps its claim.
func Excluded(svc *api.Service, m *api.Mount) bool {
	names := state.BackupExclusions(svc.GetSpec().GetAnnotations().GetLabels())
	return slices.Contains(names, m.GetSource()) || slices.Contains(names, ExclusionName(svc, m))
}

// ExclusionName returns the name under which a user excludes m from backups: the name in the stack's file, or the target
// of an unnamed volume. If that name is also the source of a mount, the result is the source of m, so that one name
// never excludes two mounts.
func ExclusionName(svc *api.Service, m *api.Mount) string {
	if m.GetType() == api.Mount_BIND {
		return path.Clean(m.GetSource())
	}
	name := strings.TrimPrefix(m.GetSource(), StackOf(svc)+"_")
	if name == "" || imagevolume.Is(store.NameOf(svc), m) {
		name = path.Clean(m.GetTarget())
	}
	hasThatSource := func(o *api.Mount) bool { return path.Clean(o.GetSource()) == name }
	if slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), hasThatSource) {
		return m.GetSource()
	}
	return name
}
