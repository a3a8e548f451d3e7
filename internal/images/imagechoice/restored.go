package imagechoice

import (
	"slices"

	"skep/api/skep"
)

// restores returns the records of the service's data that comes from a backup, and that no container has used since.
func (s situation) restores() []*skep.ImageUse {
	all := s.History.GetUses()
	return where(all, func(restore *skep.ImageUse) bool {
		data := s.dataOf(restore)
		isLater := func(u *skep.ImageUse) bool { return containsAll(u.Sources, data) && isNewer(u, restore) }
		return restore.Restored && len(data) > 0 && !slices.ContainsFunc(all, isLater)
	})
}

// restoredImage returns the record of the image that has written the restored data, or nil. All the data of the last
// container, which may be nil, must be from that image: an older image could damage the rest.
func (s situation) restoredImage(lastContainer *skep.ImageUse) *skep.ImageUse {
	withTag := where(s.restores(), func(u *skep.ImageUse) bool { return u.Tag == s.tag && len(u.Digests) > 0 })
	var restored []string
	for _, u := range withTag {
		if haveOtherImages(u, withTag[0]) {
			return nil
		}
		restored = append(restored, u.Sources...)
	}
	if !containsAll(restored, s.dataOf(lastContainer)) {
		return nil
	}
	return newest(withTag)
}

// restoredWithoutImage names the restored data on which the service may get another image than that of the backup.
// It leaves out data of another tag: the user has then chosen.
func (s situation) restoredWithoutImage() (sources []string) {
	last := s.lastRun().use
	for _, u := range s.restores() {
		isUnknown := u.Tag == "" || u.Tag == s.tag && len(u.Digests) == 0
		isUnused := u.Tag == s.tag && (last == nil || haveOtherImages(u, last))
		if isUnknown || isUnused {
			sources = append(sources, u.Sources...)
		}
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}
