package claims

import "skep/api"

// WritesData reports whether a task can write lasting files through a mount.
func WritesData(m *api.Mount) bool {
	if m.GetReadonly() {
		return false
	}
	if m.GetType() == api.Mount_BIND {
		return MayBeData(m.GetSource())
	}
	return m.GetType() != api.Mount_TMPFS
}
