package imagechoice

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Reason says where the image of a service comes from.
type Reason int

const (
	// Unchanged is the deployed image, whose tag was not looked up.
	Unchanged Reason = iota
	// Deployed is the image that the tag has in the stack.
	Deployed
	// LastRun is the image that has last run on the data of the service, or as the service.
	LastRun
	// Registry is the image that the files name, as the registry has it now.
	Registry
	// Unchecked is the deployed image. The user has asked for the newest, but the registry has not answered.
	Unchecked
	// OnNode is the image that the nodes have pulled for the tag.
	OnNode
	// AtData is the image that the tag names on the node with the service's data, of which there is no record.
	AtData
	// HandBuilt is the image that was built or loaded on a node. The caller ships [Choice.OnNode], and so gets its name.
	HandBuilt
	// Unpinned is the image as the files name it. Unless they give a digest, a node resolves it whenever a task starts.
	Unpinned
	// ambiguous is a refusal.
	ambiguous
)

// Choice is the image of one service.
type Choice struct {
	Service string
	// Tag is the image in the files.
	Tag       string
	Image     string
	Platforms []*api.Platform
	Reason    Reason
	// Kept is what the leader needs for [Accept]. It is nil if the user has asked for a certain image, or the newest.
	Kept *skep.KeptImage
	// Newest is what the tag names in the registry, or "" if that is unknown. It is Image if they are the same on the nodes.
	Newest string
	// KeptByPolicy is set if the pull_policy of the service overrides 'up --pull always'.
	KeptByPolicy bool
	// Use is the record that has decided, with the reason LastRun.
	Use *skep.ImageUse
	// Running is set if Image is a deployed tag without a digest: it is the pulled image that the service runs. A change of
	// the spec restarts the tasks, so it should take the place of Image only if they are replaced anyway.
	Running string
	// NextRun is set if Image is a rejected one that a one-shot service has kept: it is the image of the other services. A
	// change of the spec would run an older migration, so it should take the place of Image only if the service runs anyway.
	NextRun string
	// OnNode is the tag that has decided, with the reason HandBuilt.
	OnNode *skep.NodeTag
	// Unused is set if the service keeps its image, although its machine may have another one for the tag.
	Unused *UnusedTag
	// IsLocalBuild is set if Image is a tag that was built or loaded on a node, and cannot be shipped.
	IsLocalBuild bool
	// Restored names data that comes from a backup whose image is unknown, or cannot be used.
	Restored []string
}

// UnusedTag is a tag on a node that a deploy does not follow.
type UnusedTag struct {
	*skep.NodeTag
	// IsHandBuilt is set if it is older than the deployed image. Otherwise it was pulled, and the deployed image hand-built.
	IsHandBuilt bool
}

// row is one rule of the choice.
type row struct {
	name    string
	matches func(situation) bool
	reason  Reason
	image   func(situation) pick
}

// pick is the result of a row.
type pick struct {
	image     string
	platforms []*api.Platform
	// follows is the other service whose image it is, and run the record from which it comes.
	follows string
	run     run
	onNode  *skep.NodeTag
}

// table returns the rows. The first one that matches decides.
func table() []row {
	return []row{
		{"stopped, and Compose has run another image on its data since", situation.wasOvertakenByCompose, ambiguous, situation.overtakenImage},
		{"the tag was built or loaded on a node", situation.hasHandBuiltTag, HandBuilt, situation.handBuiltImage},
		{"unchanged, and not looked up", situation.staysUnresolved, Unchanged, situation.deployedImage},

		{"the user asks, and only other platforms were rebuilt", situation.hasRequestedImage, Deployed, situation.deployedImage},
		{"the user asks, and the registry answers", situation.getsRequestedImage, Registry, situation.registryImage},
		{"the user asks, and the tag is deployed", situation.missesRequestedImage, Unchecked, situation.deployedImage},
		{"the user asks", situation.asks, Unpinned, situation.imageInFiles},

		{"idle, and a service with replicas has the tag", situation.isIdleBesideHolder, Deployed, situation.holdersImage},
		{"deployed with this tag", situation.isDeployedWithTag, Deployed, situation.deployedImage},
		{"a job, or its last image was rejected, and a server has the tag", situation.movesWithHolder, Deployed, situation.holdersImage},

		{"several images may have run last", situation.isLastRunInDoubt, ambiguous, situation.lastRunImage},
		{"an image has run on its data, or as this service under Compose", situation.keepsLastRun, LastRun, situation.lastRunImage},
		{"it may be renamed, and the tag had several images", situation.isProjectRunInDoubt, ambiguous, situation.projectRunImage},
		{"another deployed service has the tag", situation.followsHolder, Deployed, situation.holdersImage},
		{"the tag has run in the project", situation.keepsProjectRun, LastRun, situation.projectRunImage},

		// Skep pulls by digest, so the tag on a node can be older than the data. These rows must follow those above.
		{"there is data without a record, and its node has the tag", situation.hasImageAtData, AtData, situation.imageAtData},
		{"no pull is wanted, and the nodes have the tag", situation.prefersNodeImage, OnNode, situation.nodeImage},
		{"the registry answers", situation.isResolved, Registry, situation.registryImage},
		{"the nodes have pulled the tag", situation.hasNodeImage, OnNode, situation.nodeImage},
		{"any other", func(situation) bool { return true }, Unpinned, situation.imageInFiles},
	}
}

// Choose returns the image of each service. The error is a refusal: a guess could start the wrong image on data.
func (f *Facts) Choose() ([]Choice, error) {
	var choices []Choice
	for _, s := range f.situations() {
		reason, p := s.decide()
		if reason == ambiguous {
			return nil, s.errSeveralImages(p.run)
		}
		choices = append(choices, s.describe(reason, p))
	}
	return choices, nil
}

func (s situation) decide() (Reason, pick) {
	rows := table()
	r := rows[slices.IndexFunc(rows, func(r row) bool { return r.matches(s) })]
	return r.reason, r.image(s)
}

func (s situation) describe(reason Reason, p pick) Choice {
	if reason == HandBuilt {
		return Choice{Service: s.name, Tag: s.tag, Image: p.image, Reason: reason, OnNode: p.onNode}
	}
	c := Choice{
		Service: s.name, Tag: s.tag, Image: p.image, Platforms: p.platforms, Reason: reason, Use: p.run.use,
		Newest: s.Lookups[s.tag].Image, KeptByPolicy: s.Mode == PullAlways && s.isKeptByPolicy(),
	}
	if c.Image == imageOf(s.deployed) { // versions of Docker list the same platforms differently
		c.Platforms = s.deployedImage().platforms
	}
	if c.Image == imageOf(s.deployed) && s.hasNewestOnItsNodes() {
		c.Newest = c.Image
	}
	if s.asks() {
		return c
	}
	c.Kept = &skep.KeptImage{Tag: s.tag, Seen: imageOf(s.deployed), Follows: p.follows}
	c.Unused = s.unusedTag()
	c.IsLocalBuild = c.Image == s.tag && s.isBuiltOnNode()
	if s.runsBareTag() && c.Image == s.tag && !c.IsLocalBuild {
		c.Running = s.runningImage()
	}
	if c.Image == imageOf(s.deployed) {
		c.NextRun = s.imageOfNextRun()
	}
	if !s.isDeployedWithTag() {
		c.Restored = s.restoredWithoutImage()
	}
	return c
}

func (s situation) staysUnresolved() bool {
	return !s.looksUpTag() && SameImageInFiles(s.deployed, s.Spec)
}

// asks reports whether the user wants the image that the files name now, whatever has run before.
func (s situation) asks() bool {
	if strings.Contains(s.tag, "@") {
		return true
	}
	switch s.Mode {
	case Keep:
		followsPulledTag := s.Idle && s.sharesPulledTag()
		return s.Policy == Always || followsPulledTag
	case KeepDespitePolicy, PullNever:
		return false
	case PullAlways:
		return !s.Policy.keeps() || s.Named
	}
	return true
}

func (s situation) getsRequestedImage() bool { return s.asks() && s.isResolved() }

func (s situation) missesRequestedImage() bool { return s.asks() && s.isDeployedWithTag() }

// isIdleBesideHolder holds for a service whose one-off tasks must get the image of the services that run.
func (s situation) isIdleBesideHolder() bool { return s.Idle && s.followsHolder() }

func (s situation) isDeployedWithTag() bool { return hasTag(s.deployed, s.tag, s.Spec) }

// wasOvertakenByCompose leaves out an image of another tag, because the files say which of two tags is wanted.
func (s situation) wasOvertakenByCompose() bool {
	r := s.runSinceStop()
	return !s.asks() && r.rival != nil && r.rival.Tag == r.use.Tag
}

func (s situation) isLastRunInDoubt() bool { return s.lastRun().rival != nil }

// keepsLastRun leaves a service of the swarm that has had no data to the next rows: it follows the services that have stayed.
func (s situation) keepsLastRun() bool {
	use := s.lastRun().use
	return s.canRunAgain(use) && (len(use.Sources) > 0 || use.Compose)
}

func (s situation) followsHolder() bool { return s.holder() != nil && !s.followsPulledTag() }

// movesWithHolder overrides the record of the service. After a rollback, that may name an image whose migration has been
// taken back. Only a restored backup says more about the data.
func (s situation) movesWithHolder() bool {
	last := s.lastRun().use
	if !s.followsHolder() || model.Job(s.holder()) || last.GetRestored() {
		return false
	}
	return model.Job(s.Spec) || slices.ContainsFunc(last.GetDigests(), s.IsRejected)
}

func (s situation) isProjectRunInDoubt() bool {
	return s.projectRun().rival != nil && !s.followsPulledTag()
}

func (s situation) keepsProjectRun() bool {
	return s.canRunAgain(s.projectRun().use) && !s.followsPulledTag()
}

// followsPulledTag reports whether this deploy gives the newest image to another service with the tag.
func (s situation) followsPulledTag() bool {
	return s.Mode == PullAlways || s.Mode == Keep && s.sharesPulledTag()
}

func (s situation) prefersNodeImage() bool {
	return (s.Mode == PullNever || s.Policy == Never) && s.hasNodeImage()
}

func (s situation) isResolved() bool {
	mayUseAnswer := s.looksUpTag() || s.mustPull()
	return mayUseAnswer && s.Lookups[s.tag].Image != ""
}

func (s situation) hasImageAtData() bool { return s.digestAtData() != "" && !s.followsPulledTag() }

func (s situation) hasNodeImage() bool { return s.nodeDigest() != "" }

func (s situation) deployedImage() pick { return imageInSpec(s.deployed) }

func (s situation) holdersImage() pick {
	p := imageInSpec(s.holder())
	p.follows = s.holder().GetAnnotations().GetName()
	return p
}

func (s situation) lastRunImage() pick { return s.imageOfRun(s.lastRun()) }

func (s situation) overtakenImage() pick { return pick{run: s.runSinceStop()} }

func (s situation) projectRunImage() pick { return s.imageOfRun(s.projectRun()) }

func (s situation) registryImage() pick {
	return pick{image: s.Lookups[s.tag].Image, platforms: s.Lookups[s.tag].Platforms}
}

func (s situation) imageAtData() pick { return s.imageWithDigest(s.digestAtData()) }

func (s situation) nodeImage() pick { return s.imageWithDigest(s.nodeDigest()) }

func (s situation) imageInFiles() pick { return pick{image: s.tag} }

func (s situation) imageOfRun(r run) pick {
	p := s.imageWithDigest(r.use.Digests...)
	p.run = r
	return p
}

// imageWithDigest returns the image that has these digests. It has platforms only if a registry has named them, because
// a node's digest may be that of a single platform.
func (s situation) imageWithDigest(digests ...string) pick {
	if _, newest, _ := strings.Cut(s.Lookups[s.tag].Image, "@"); slices.Contains(digests, newest) {
		return s.registryImage()
	}
	if len(digests) == 0 {
		return s.imageInFiles()
	}
	image := s.tag + "@" + digests[0]
	return pick{image: image, platforms: s.Lookups[image].Platforms}
}

func imageInSpec(spec *api.ServiceSpec) pick {
	return pick{image: imageOf(spec), platforms: spec.GetTask().GetPlacement().GetPlatforms()}
}
