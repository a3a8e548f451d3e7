package imagechoice

import "slices"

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
			q := Question{Image: image, Service: s.name, KnownDigest: digestFor(s.deployed, image)}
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

func (s situation) imagesToLookUp() []string {
	var images []string
	if s.looksUpTag() {
		images = append(images, s.tag)
	}
	digests, _ := s.composeDigests()
	if len(digests) == 0 || !s.mayKeepComposeImage() {
		return images
	}
	if s.Mode == PullNever || s.isResolved() {
		images = append(images, s.tag, s.tag+"@"+digests[0])
	}
	return images
}

// NeedsHistory reports whether a service may keep an image that it has run before it was deployed.
func (f *Facts) NeedsHistory() bool {
	keepsImages := f.Mode == Keep || f.Mode == KeepDespitePolicy || f.Mode == PullNever
	return keepsImages && slices.ContainsFunc(f.situations(), func(s situation) bool { return s.deployed == nil })
}

// UnconfirmedBuilds returns the deployed services whose image the project could build, and whose lookup has failed.
func (f *Facts) UnconfirmedBuilds() (services []Service) {
	for _, s := range f.situations() {
		lookupFailed := s.looksUpTag() && !s.isResolved()
		if s.Buildable && lookupFailed && SameImageInFiles(s.deployed, s.Spec) {
			services = append(services, s.Service)
		}
	}
	return services
}
