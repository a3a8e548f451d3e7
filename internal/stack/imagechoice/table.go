package imagechoice

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
)

// Reason says where the image of a service comes from.
type Reason int

const (
	// Unchanged is the deployed image, whose tag was not looked up.
	Unchanged Reason = iota
	// Deployed is the image that the tag has in the stack.
	Deployed
	// LastRun is the image that the service has run before it was deployed.
	LastRun
	// Registry is the image that the tag names now.
	Registry
	// Unchecked is the deployed image, because the registry has not answered.
	Unchecked
	// BareTag is the tag without a digest. Each node resolves it whenever a task starts.
	BareTag
)

// Choice is the image of one service.
type Choice struct {
	Service string
	// Tag is the image in the files.
	Tag       string
	Image     string
	Platforms []*api.Platform
	Reason    Reason
	// Newest is what the tag names in the registry, or "" if that is unknown.
	Newest string
	// KeptByPolicy is set if the pull_policy of the service overrides 'up --pull always'.
	KeptByPolicy bool
}

// row is one rule of the choice.
type row struct {
	name    string
	matches func(situation) bool
	reason  Reason
	image   func(situation) (string, []*api.Platform)
}

// table returns the rows. The first one that matches decides.
func table() []row {
	return []row{
		{"unchanged, and not looked up", situation.staysUnresolved, Unchanged, situation.deployedImage},
		{"idle, and a service with replicas has the tag", situation.isIdleBesideHolder, Deployed, situation.holdersImage},
		{"deployed with this tag", situation.keepsDeployedTag, Deployed, situation.deployedImage},
		{"another service has the tag", situation.followsHolder, Deployed, situation.holdersImage},
		{"has run under Compose", situation.keepsComposeImage, LastRun, situation.composeImage},
		{"the registry answers", situation.isResolved, Registry, situation.registryImage},
		{"deployed with a digest of this tag", situation.hasDeployedDigest, Unchecked, situation.deployedImage},
		{"any other", func(situation) bool { return true }, BareTag, situation.bareTag},
	}
}

// Choose returns the image of each service. The error is a refusal: a guess could start the wrong image on data.
func (f *Facts) Choose() ([]Choice, error) {
	var choices []Choice
	for _, s := range f.situations() {
		if _, doubt := s.composeDigests(); doubt != nil && s.mayKeepComposeImage() {
			return nil, doubt
		}
		choices = append(choices, s.choose())
	}
	return choices, nil
}

func (s situation) choose() Choice {
	rows := table()
	r := rows[slices.IndexFunc(rows, func(r row) bool { return r.matches(s) })]
	c := Choice{Service: s.name, Tag: s.tag, Reason: r.reason, KeptByPolicy: s.Mode == PullAlways && s.isKeptByPolicy()}
	c.Image, c.Platforms = r.image(s)
	if c.Image == imageOf(s.deployed) { // versions of Docker list the same platforms differently
		_, c.Platforms = s.deployedImage()
	}
	if s.looksUpTag() {
		c.Newest = s.Lookups[s.tag].Image
	}
	return c
}

func (s situation) staysUnresolved() bool {
	return !s.looksUpTag() && SameImageInFiles(s.deployed, s.Spec)
}

// isIdleBesideHolder holds for a service whose one-off tasks must get the image of the services that run.
func (s situation) isIdleBesideHolder() bool { return s.Idle && s.followsHolder() }

func (s situation) keepsDeployedTag() bool {
	followsPulledTag := s.Idle && s.sharesPulledTag()
	return s.keepsTags() && s.hasTag(s.deployed) && !followsPulledTag
}

func (s situation) followsHolder() bool {
	return s.keepsTags() && !s.sharesPulledTag() && s.holder() != nil
}

func (s situation) isResolved() bool { return s.looksUpTag() && s.Lookups[s.tag].Image != "" }

func (s situation) hasDeployedDigest() bool {
	isPullingUp := s.Mode == Keep || s.Mode == KeepDespitePolicy
	runsBuild := s.Buildable && state.IsShipped(imageOf(s.deployed)) && SameImageInFiles(s.deployed, s.Spec)
	return strings.HasPrefix(imageOf(s.deployed), s.tag+"@") || runsBuild && !isPullingUp
}

func (s situation) deployedImage() (string, []*api.Platform) { return imageAndPlatforms(s.deployed) }

func (s situation) holdersImage() (string, []*api.Platform) { return imageAndPlatforms(s.holder()) }

func (s situation) registryImage() (string, []*api.Platform) {
	return s.Lookups[s.tag].Image, s.Lookups[s.tag].Platforms
}

func (s situation) bareTag() (string, []*api.Platform) { return s.tag, nil }

func imageAndPlatforms(spec *api.ServiceSpec) (string, []*api.Platform) {
	return imageOf(spec), spec.GetTask().GetPlacement().GetPlatforms()
}
