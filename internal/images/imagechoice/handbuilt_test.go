package imagechoice

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

const (
	appTag     = "me/app:latest"
	shippedApp = state.ImageHost + "/shop/app@v1"
)

// shop is a project with the service web, which has a volume, on the nodes a and b.
type shop struct{ *Facts }

func newShop() shop {
	return shop{&Facts{
		Stack: "shop", Services: []Service{{Spec: webSpec(appTag)}}, Nodes: []*api.Node{{Id: "a"}, {Id: "b"}},
		Deployed: map[string]*api.ServiceSpec{}, Lookups: map[string]Lookup{}, History: &skep.GetImageHistoryResponse{},
	}}
}

func webSpec(image string) *api.ServiceSpec {
	container := &api.ContainerSpec{Image: image, Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}}
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "shop_web", Labels: map[string]string{state.StackImageLabel: appTag, state.ComposeLabel: "true"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
	}
}

func second(n int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: n} }

func (s shop) tag(t *skep.NodeTag) shop {
	t.Tag = appTag
	s.History.Tags = append(s.History.Tags, t)
	return s
}

func (s shop) built(node, id string, at int64) shop {
	return s.tag(&skep.NodeTag{NodeId: node, ImageId: id, TaggedAt: second(at)})
}

func (s shop) pulled(node, digest string, at int64) shop {
	return s.tag(&skep.NodeTag{NodeId: node, ImageId: digest, Digests: []string{digest}, TaggedAt: second(at)})
}

// unconfirmed adds a tag whose engine cannot tell a build from a pull, with the registry's answer for its digest.
func (s shop) unconfirmed(node, id string, at int64, answer Lookup) shop {
	s.Lookups[appTag+"@"+id] = answer
	return s.tag(&skep.NodeTag{NodeId: node, ImageId: id, MayBeLocal: true, TaggedAt: second(at)})
}

func (s shop) deployed(image, builtOn string, at int64) shop {
	s.Deployed["shop_web"] = webSpec(image)
	s.History.Deployed = []*skep.DeployedImage{{Service: "shop_web", BuiltOn: builtOn, ChosenAt: second(at)}}
	return s
}

// ran adds the record of a task. Without a digest, it had the shipped image.
func (s shop) ran(node, digest string, at int64) shop {
	use := &skep.ImageUse{Project: "shop", Service: "shop_web", NodeId: node, Sources: []string{"data"}, Since: second(at)}
	if digest == "" {
		use.Repository, use.Digests = state.ImageHost+"/shop/app", []string{"v1"}
	} else {
		use.Tag, use.Digests = appTag, []string{digest}
	}
	s.History.Uses = append(s.History.Uses, use)
	return s
}

// ranBuild adds the record of a task whose tag was not pinned.
func (s shop) ranBuild(node string) shop {
	use := &skep.ImageUse{Project: "shop", Service: "shop_web", NodeId: node, Sources: []string{"data"}, Tag: appTag}
	s.History.Uses = append(s.History.Uses, use)
	return s
}

func (s shop) lacks(node string) shop { return s.tag(&skep.NodeTag{NodeId: node, Absent: true}) }

func (s shop) dataOn(node string) shop {
	s.History.Sources = append(s.History.Sources, &skep.SourceOnNode{Source: "data", NodeId: node})
	return s
}

func (s shop) registry(digest string) shop {
	s.Lookups[appTag] = Lookup{Image: appTag + "@" + digest}
	return s
}

func (s shop) mode(m Mode) shop {
	s.Mode = m
	return s
}

func (s shop) replicas(n uint64) shop {
	s.Services[0].Spec.GetReplicated().Replicas = n
	return s
}

func TestTagsOfTheNodes(t *testing.T) {
	t.Parallel()
	missing := Lookup{Denied: true, Missing: true}
	running := func(node string) shop { return newShop().deployed(shippedApp, "a", 10).ran(node, "", 11) }
	bare := func() shop { return newShop().deployed(appTag, "", 10) }
	pulled := func() shop { return newShop().deployed(appTag+"@old", "", 10).ran("a", "old", 11) }
	for name, c := range map[string]struct {
		shop shop
		// want is an image, or the ID of the one to ship.
		want       string
		wantUnused bool
	}{
		"a first build":                   {shop: newShop().built("a", "v1", 1), want: "v1"},
		"it wins over a namesake":         {shop: newShop().built("a", "v1", 1).registry("other"), want: "v1"},
		"unless the user asks":            {shop: newShop().built("a", "v1", 1).registry("other").mode(PullAlways), want: appTag + "@other"},
		"stack deploy is as in Docker":    {shop: newShop().built("a", "v1", 1).mode(Newest), want: appTag},
		"the pull then stays":             {shop: pulled().built("a", "v1", 1), want: appTag + "@old", wantUnused: true},
		"also after stack rm":             {shop: newShop().ran("a", "old", 11).built("a", "v1", 1), want: appTag + "@old"},
		"until the next build":            {shop: pulled().built("a", "v2", 20), want: "v2"},
		"a rebuild":                       {shop: running("a").built("a", "v2", 20), want: "v2"},
		"a rebuild, and no pull":          {shop: running("a").built("a", "v2", 20).mode(PullNever), want: "v2"},
		"a loaded image with an old date": {shop: running("a").built("a", "v2", 0), want: "v2"},
		"deployed by an earlier release":  {shop: bare().built("a", "v1", 1).lacks("b"), want: "v1"},
		"its machine is silent":           {shop: bare().ranBuild("a").built("b", "v0", 1), want: appTag},
		"its machine may be silent":       {shop: bare().built("b", "v0", 1), want: appTag},
		"silent, with a pinned image":     {shop: running("a").built("b", "v0", 1), want: shippedApp},
		"silent, and a newer build":       {shop: running("a").built("b", "v2", 20), want: "v2"},
		"another machine is silent":       {shop: bare().ranBuild("a").built("a", "v1", 1), want: "v1"},

		"moved to an older build":      {shop: running("b").built("a", "v1", 5).built("b", "v0", 1), want: "v1"},
		"and the first node is lost":   {shop: running("b").built("b", "v0", 1), want: shippedApp, wantUnused: true},
		"and the stack was removed":    {shop: newShop().ran("b", "", 11).built("a", "v1", 5).built("b", "v0", 1), want: "v1"},
		"and built on the second node": {shop: running("b").built("a", "v1", 5).built("b", "v2", 20), want: "v2"},
		"another node has loaded it":   {shop: newShop().dataOn("a").pulled("a", "old", 1).built("b", "v1", 5), want: appTag + "@old"},
		"replicas on a silent node":    {shop: newShop().replicas(2).built("a", "v1", 1), want: appTag},
		"a node of an earlier release": {shop: newShop().tag(&skep.NodeTag{NodeId: "a"}), want: appTag},

		"compose pull":               {shop: pulled().pulled("a", "new", 20).registry("new"), want: appTag + "@old"},
		"compose pull over a build":  {shop: running("a").pulled("a", "new", 20), want: shippedApp, wantUnused: true},
		"the registry lacks it":      {shop: pulled().unconfirmed("a", "v2", 20, missing), want: "v2"},
		"the registry has it":        {shop: pulled().unconfirmed("a", "new", 20, Lookup{Image: appTag + "@new"}), want: appTag + "@old"},
		"the registry has no answer": {shop: pulled().unconfirmed("a", "new", 20, Lookup{}), want: appTag + "@old"},

		"data without a record":    {shop: newShop().dataOn("a").pulled("a", "old", 1).registry("new"), want: appTag + "@old"},
		"its engine cannot tell":   {shop: newShop().dataOn("a").unconfirmed("a", "old", 1, Lookup{}).registry("new"), want: appTag + "@old"},
		"no data":                  {shop: newShop().pulled("a", "old", 1).registry("new"), want: appTag + "@new"},
		"the tag of another node":  {shop: newShop().dataOn("b").pulled("a", "old", 1).registry("new"), want: appTag + "@new"},
		"the tag is older than it": {shop: newShop().dataOn("a").pulled("a", "old", 1).ran("a", "newer", 5).registry("new"), want: appTag + "@newer"},
	} {
		choices, err := c.shop.Choose()
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := choices[0].Image
		if choices[0].Reason == HandBuilt {
			got = choices[0].OnNode.ImageId
		}
		unused := choices[0].Unused != nil
		if got != c.want || unused != c.wantUnused {
			t.Errorf("%s: got %s and an unused tag: %t, want %s and %t", name, got, unused, c.want, c.wantUnused)
		}
	}
}

func TestTheRegistryIsAskedWhereAnEngineCannotTell(t *testing.T) {
	t.Parallel()
	s := newShop().mode(PullNever).tag(&skep.NodeTag{NodeId: "a", ImageId: "v1", MayBeLocal: true})
	if questions := s.Questions(); len(questions) != 1 || questions[0].Image != appTag+"@v1" {
		t.Errorf("got %v, want one question for the digest", questions)
	}
}

func TestConfirmingATagCostsADeployedServiceNoPull(t *testing.T) {
	t.Parallel()
	s := newShop().mode(PullNever).deployed(appTag+"@new", "", 10).tag(&skep.NodeTag{NodeId: "a", ImageId: "old", MayBeLocal: true})
	if questions := s.Questions(); len(questions) != 1 || questions[0].KnownDigest != "old" {
		t.Errorf("got %v, want one question without platforms", questions)
	}
}
