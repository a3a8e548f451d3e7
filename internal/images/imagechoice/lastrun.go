package imagechoice

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model/swarmname"
)

// This file reads the nodes' records of the images that have run. The newest record of some data wins.

// run is the record that decides for a service, or nil. If it has a rival with another image, either may be the right one.
type run struct{ use, rival *skep.ImageUse }

// lastRun returns the image that was last used with the data of the service, or else by the service.
func (s situation) lastRun() run {
	ran := s.lastContainer()
	if restored := s.restoredImage(ran.use); restored != nil {
		return run{use: restored}
	}
	return ran
}

func (s situation) lastContainer() run {
	own := s.ownUses()
	if ownData := s.dataOf(newest(own)); len(ownData) > 0 {
		// Another service takes over only if it has had all of that data. One that shares just a media folder does not.
		successors := s.othersWhere(func(u *skep.ImageUse) bool { return u.Tag == s.tag && containsAll(u.Sources, ownData) })
		return s.withLaterTag(s.newestOf(append(own, successors...)))
	}
	sharers := s.closestSharers()
	if len(sharers) == 0 {
		return s.newestOf(own)
	}
	return s.withLaterTag(s.newestOf(sharers))
}

// withLaterTag makes a rival of a later record of the same data with another tag of the repository. It may be that of the
// same service under another name, whose image was newer. The other services of the files are not.
func (s situation) withLaterTag(found run) run {
	if found.use.Tag != s.tag {
		return found
	}
	for _, u := range s.othersWhere(func(u *skep.ImageUse) bool { return isNewer(u, found.use) }) {
		isDeclared := u.Project == s.Stack && slices.Contains(s.Declared, s.nameOf(u))
		hasOtherTag := u.Tag != s.tag && repositoryOf(u.Tag) == repositoryOf(s.tag)
		if hasOtherTag && !isDeclared && containsAll(u.Sources, found.use.Sources) {
			found.rival = u
		}
	}
	return found
}

// ownUses returns the records of the service, also in the project that was kept outside the swarm. If some have its data,
// the others are those of another machine or of a namesake.
func (s situation) ownUses() []*skep.ImageUse {
	own := where(s.History.GetUses(), s.isOwn)
	if withData := where(own, func(u *skep.ImageUse) bool { return len(s.dataOf(u)) > 0 }); len(withData) > 0 {
		return withData
	}
	return own
}

func (s situation) isOwn(u *skep.ImageUse) bool {
	isOutside := u.Project == s.Stack+claims.OutsideSuffix && (u.Tag == s.tag || len(s.dataOf(u)) > 0)
	return !u.Restored && (u.Project == s.Stack || isOutside) && s.nameOf(u) == s.name
}

// nameOf returns the name that the service of a record has in the stack.
func (s situation) nameOf(u *skep.ImageUse) string {
	if u.Compose {
		return swarmname.OfService(s.Stack, u.Service)
	}
	return u.Service
}

// othersWhere selects among the records of the containers of other services.
func (s situation) othersWhere(selected func(*skep.ImageUse) bool) []*skep.ImageUse {
	return where(s.History.GetUses(), func(u *skep.ImageUse) bool { return !u.Restored && !s.isOwn(u) && selected(u) })
}

// closestSharers returns the records with the tag that have the most data in common with the service.
func (s situation) closestSharers() []*skep.ImageUse {
	withTag := s.othersWhere(func(u *skep.ImageUse) bool { return u.Tag == s.tag })
	most := 1
	for _, u := range withTag {
		most = max(most, len(s.dataOf(u)))
	}
	return where(withTag, func(u *skep.ImageUse) bool { return len(s.dataOf(u)) == most })
}

// newestOf returns the newest of some records. The times of Compose's containers on different machines prove nothing,
// because each has data of its own.
func (s situation) newestOf(uses []*skep.ImageUse) run {
	found := run{use: newest(uses)}
	if !found.use.GetCompose() || found.use.Tag != s.tag {
		return found
	}
	for _, u := range uses {
		isUnordered := u.NodeId != found.use.NodeId || found.use.Since == nil
		if u.Compose && isUnordered && haveOtherImages(u, found.use) {
			found.rival = u
		}
	}
	return found
}

// projectRun returns the record of the service itself, or for a new service the newest one of its tag in the project.
func (s situation) projectRun() run {
	if own := s.ownUses(); len(own) > 0 || s.deployed != nil {
		return run{use: newest(own)}
	}
	others := s.othersWhere(func(u *skep.ImageUse) bool { return u.Project == s.Stack && u.Tag == s.tag })
	// The user may have renamed a service that has yet to move from Compose, and copied its data.
	ofCompose := where(others, (*skep.ImageUse).GetCompose)
	for _, u := range ofCompose {
		hasMoved := slices.ContainsFunc(others, func(task *skep.ImageUse) bool { return !task.Compose && task.Service == s.nameOf(u) })
		i := slices.IndexFunc(ofCompose, func(other *skep.ImageUse) bool { return haveOtherImages(u, other) })
		if len(s.data) > 0 && !hasMoved && i >= 0 {
			return run{use: u, rival: ofCompose[i]}
		}
	}
	return run{use: newest(others)}
}

// runSinceStop returns the record of a stopped service, with a rival if Compose has run another image on its data later.
// That image may be newer or older, and may have another tag.
func (s situation) runSinceStop() run {
	task := newest(where(s.ownUses(), func(u *skep.ImageUse) bool { return !u.Compose }))
	latest := newest(s.ownUses())
	if !s.isStoppedWithData() || task == nil || len(s.dataOf(latest)) == 0 || !haveOtherDigests(task, latest) {
		return run{}
	}
	if slices.Contains(latest.Digests, digestFor(s.deployed, s.tag)) {
		return run{}
	}
	return run{use: task, rival: latest}
}

func (s situation) isStoppedWithData() bool { return state.StackStopped(s.deployed) && len(s.data) > 0 }

// runningImage returns the image of the service's newest task with its digest, or "" if no registry is known to have it.
func (s situation) runningImage() string {
	use := newest(where(s.History.GetUses(), func(u *skep.ImageUse) bool { return s.isOwn(u) && !u.Compose }))
	if !s.canRunAgain(use) {
		return ""
	}
	return s.imageWithDigest(use.Digests...).image
}

// canRunAgain reports whether a record, which may be nil, has the tag and a digest that a spec can name. A tag that no
// registry has may be built on the node, and must then be followed there.
func (s situation) canRunAgain(u *skep.ImageUse) bool {
	if u.GetTag() != s.tag || len(u.Digests) == 0 {
		return false
	}
	return !u.MayBeLocal || s.Lookups[s.tag].Image != ""
}

// dataOf returns the data that the service has in common with a record, which may be nil.
func (s situation) dataOf(u *skep.ImageUse) []string {
	return where(u.GetSources(), func(source string) bool { return slices.Contains(s.data, source) })
}

// errSeveralImages does not advise the newest image, which would upgrade the data.
func (s situation) errSeveralImages(r run) error {
	return fmt.Errorf("service %s may have run several images, such as %s or %s\n"+
		"Nothing was changed. Write its image as NAME:TAG@DIGEST, for the image that last wrote its data; "+
		"'docker image ls --digests' shows it on the machine with that data. If it has no data yet, either one will do. "+
		"You can remove the digest after that deploy",
		strings.TrimPrefix(s.name, s.Stack+"_"), describeUse(r.use), describeUse(r.rival))
}

func describeUse(u *skep.ImageUse) string {
	image := u.Tag
	if len(u.Digests) > 0 {
		image += "@" + u.Digests[0]
	}
	return fmt.Sprintf("%s (service %s of project %s)", image, u.Service, u.Project)
}

// haveOtherImages reports whether two records have the same tag, and each a different image from the registry.
func haveOtherImages(a, b *skep.ImageUse) bool { return a.Tag == b.Tag && haveOtherDigests(a, b) }

func haveOtherDigests(a, b *skep.ImageUse) bool {
	if len(a.Digests) == 0 || len(b.Digests) == 0 {
		return false
	}
	return !slices.ContainsFunc(a.Digests, func(digest string) bool { return slices.Contains(b.Digests, digest) })
}

// newest returns the first of the newest records, or nil.
func newest(uses []*skep.ImageUse) (found *skep.ImageUse) {
	for _, u := range uses {
		if found == nil || isNewer(u, found) {
			found = u
		}
	}
	return found
}

func isNewer(a, b *skep.ImageUse) bool { return a.GetSince().AsTime().After(b.GetSince().AsTime()) }

func repositoryOf(tag string) string { return tag[:max(strings.LastIndex(tag, ":"), 0)] }

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(item string) bool { return !slices.Contains(list, item) })
}

func where[T any](list []T, selected func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !selected(item) })
}
