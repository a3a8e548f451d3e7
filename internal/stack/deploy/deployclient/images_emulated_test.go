package deployclient

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/imagechoice"
)

func TestWhenAnImageForArmIsEmulated(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// nodes has their architectures, which are also their IDs.
		nodes, platform string
		use             *skep.ImageUse
		want            bool
	}{
		"a new image":                    {nodes: "x86_64"},
		"the files name its platform":    {nodes: "x86_64", platform: "linux/arm64", want: true},
		"they also name a variant":       {nodes: "x86_64", platform: "linux/arm64/v8", want: true},
		"they name another platform":     {nodes: "x86_64", platform: "linux/amd64"},
		"a node has the named platform":  {nodes: "x86_64 aarch64", platform: "linux/arm64"},
		"it has run on another platform": {nodes: "x86_64 aarch64", use: &skep.ImageUse{NodeId: "x86_64"}, want: true},
		"it has run on its own":          {nodes: "x86_64 aarch64", use: &skep.ImageUse{NodeId: "aarch64"}},
		"its data was only restored":     {nodes: "x86_64", use: &skep.ImageUse{NodeId: "x86_64", Restored: true}},
	} {
		var nodes []*api.Node
		for id := range strings.FieldsSeq(c.nodes) {
			nodes = append(nodes, &api.Node{Id: id, Description: &api.NodeDescription{Platform: &api.Platform{Os: "linux", Architecture: id}}})
		}
		choice := imagechoice.Choice{Use: c.use, Platforms: []*api.Platform{{Os: "linux", Architecture: "arm64"}}}
		if got := hasRunEmulated(choice, nodes) || asksForEmulation(choice, c.platform, nodes); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
