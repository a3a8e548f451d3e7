package claims

import (
	"slices"

	"skep/api"
)

// "Has data" has three meanings, and each has one predicate here:
//
//	                   anonymous volume   read-only volume   writable volume or folder
//	CanWriteData       yes                no                 yes
//	WritesLastingData  no                 no                 yes
//	MayHaveLocalData   no                 yes                yes
//
// MayHaveLocalData is false for any volume on other storage. It is true for a writable system path, which a label can
// turn into data.

// CanWriteData reports whether a task of svc with this spec can change data, even if that ends with its container.
// svc may be nil, as in [KindOf].
func CanWriteData(svc *api.Service, spec *api.TaskSpec) bool {
	return slices.ContainsFunc(spec.GetContainer().GetMounts(), func(m *api.Mount) bool { return WritesData(svc, m) })
}

// WritesLastingData reports whether t can change data that its replacement gets too.
func WritesLastingData(svc *api.Service, t *api.Task) bool { return len(LastingWrites(svc, t)) > 0 }

// LastingWrites returns the named volumes and the folders to which t and its replacement can write.
func LastingWrites(svc *api.Service, t *api.Task) (mounts []Mount) {
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if m.GetSource() == "" || !WritesData(svc, m) {
			continue
		}
		if mount, lasting := expand(m.GetSource(), svc, t); lasting {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// FirstTask returns a stand-in for the task that the first slot of svc would get now.
func FirstTask(svc *api.Service) *api.Task {
	return &api.Task{ServiceId: svc.GetId(), Slot: 1, Spec: svc.GetSpec().GetTask()}
}

// MayHaveLocalData reports whether a task with this spec can have local data, even in a read-only volume.
// It is cheaper than [Mounts].
func MayHaveLocalData(spec *api.TaskSpec) bool {
	return slices.ContainsFunc(spec.GetContainer().GetMounts(), func(m *api.Mount) bool {
		kind := KindOf(nil, m) // a label can make a system path a folder
		return kind == LocalVolume || IsProvisional(m) || kind.IsHostPath() && !m.GetReadonly()
	})
}
