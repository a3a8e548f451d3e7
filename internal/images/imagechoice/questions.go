package imagechoice

import (
	"slices"
	"strings"

	"skep/api/skep"
)

// Question is a lookup in a registry.
type Question struct {
	Image string
	// Service is one that uses the image.
	Service string
	// KnownDigest, if set, is a digest whose platforms no service needs.
	KnownDigest string
}

// Questions returns the lookups that the choice needs and Lookups lacks. An answer can raise another question.
func (f *Facts) Questions() []Question {
	var questions []Question
	for _, s := range f.situations() {
		for _, image := range s.imagesToLookUp() {
			if _, isAnswered := f.Lookups[image]; isAnswered {
				continue
			}
			q := Question{Image: image, Service: s.name, KnownDigest: s.knownDigest(image)}
			switch i := slices.IndexFunc(questions, func(other Question) bool { return other.Image == image }); {
			case i < 0:
				questions = append(questions, q)
			case questions[i].KnownDigest != q.KnownDigest:
				questions[i].KnownDigest = ""
			}
		}
	}
	return questions
}

// knownDigest spares the requests for platforms that the service does not need. Registries count those as pulls.
func (s situation) knownDigest(image string) string {
	if s.isDeployedWithTag() && slices.Contains(s.unconfirmedImages(), image) {
		return strings.TrimPrefix(image, s.tag+"@")
	}
	return digestFor(s.deployed, image)
}

func (s situation) imagesToLookUp() (images []string) {
	images = s.unconfirmedImages()
	reason, p := s.decide()
	if reason == HandBuilt {
		return images
	}
	needsConfirmation := s.lastRun().use.GetMayBeLocal() || s.projectRun().use.GetMayBeLocal()
	if s.looksUpTag() || reason == Unpinned && !s.asks() && (s.mustPull() || needsConfirmation) {
		images = append(images, s.tag)
	}
	hasRunBefore := reason == LastRun || reason == AtData
	// A registry that answers for the tag also names the platforms of an earlier image, or says that it lacks that.
	if newest := s.Lookups[s.tag].Image; hasRunBefore && newest != "" && newest != p.image {
		images = append(images, p.image)
	}
	return images
}

// HistoryRequest returns what the nodes have to be asked, or nil if the user asks for every image.
func (f *Facts) HistoryRequest() *skep.GetImageHistoryRequest {
	r := &skep.GetImageHistoryRequest{Stack: f.Stack}
	for _, s := range f.situations() {
		if !s.asks() {
			r.Tags, r.Sources = append(r.Tags, s.tag), append(r.Sources, s.data...)
		}
	}
	if len(r.Tags) == 0 {
		return nil
	}
	slices.Sort(r.Tags)
	r.Tags = slices.Compact(r.Tags)
	return r
}

// UnconfirmedBuilds returns the deployed services whose image the project could build, and whose lookup has failed.
func (f *Facts) UnconfirmedBuilds() (services []Service) {
	for _, s := range f.situations() {
		lookupFailed := s.looksUpTag() && !s.isResolved() && !s.hasHandBuiltTag()
		if s.Buildable && lookupFailed && SameImageInFiles(s.deployed, s.Spec) {
			services = append(services, s.Service)
		}
	}
	return services
}

// Unobtainable returns the names of the new services whose image no node has, and whose registry lacks or denies it.
func (f *Facts) Unobtainable() (names []string) {
	for _, s := range f.situations() {
		reason, _ := s.decide()
		isOnNode := len(s.presentTags()) > 0
		needsFirstPull := s.deployed == nil && reason == Unpinned && s.mustPull()
		if needsFirstPull && !isOnNode && s.Lookups[s.tag].Missing {
			names = append(names, s.name)
		}
	}
	return names
}
