package cli

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestComposeDigests(t *testing.T) {
	t.Parallel()
	predecessors := []*skep.ComposePredecessor{
		{Project: "shop", Service: "db", Tag: "db:1", Digests: []string{"a"}},
		{Project: "shop", Service: "replica", Tag: "db:1", Digests: []string{"b"}},
		{Project: "shop", Service: "db", Tag: "db:1", Digests: []string{"a"}},
		{Project: "shop", Service: "web", Tag: "web:1", Digests: []string{"c"}},
		{Project: "shop", Service: "web", Tag: "web:1", Digests: []string{"d"}},
		{Project: "shop", Service: "cache", Tag: "cache:1", Digests: []string{"e"}},
		{Project: "shop-outside", Service: "hub", Tag: "cache:1", Digests: []string{"f"}},
		{Project: "shop", Service: "radio", Tag: "radio:1", Digests: []string{"g"}},
		{Project: "shop-outside", Service: "radio", Tag: "radio:1", Digests: []string{"h"}},
	}
	data := []*api.Mount{{Type: api.Mount_VOLUME, Source: "shop_data", Target: "/data"}}
	for _, c := range []struct {
		key, tag      string
		mounts        []*api.Mount
		want, refusal string
	}{
		{key: "db", tag: "db:1", want: "a"},
		{key: "replica", tag: "db:1", want: "b"},
		{key: "db", tag: "db:2"},
		{key: "hub", tag: "cache:1", want: "f"},
		{key: "new", tag: "cache:1", mounts: data, want: "e"},
		{key: "new", tag: "db:1"},
		{key: "new", tag: "db:1", mounts: []*api.Mount{{Type: api.Mount_VOLUME, Target: "/anonymous"}}},
		{key: "new", tag: "db:1", mounts: data, refusal: "a (service db of project shop) or b (service replica of project shop)"},
		{key: "web", tag: "web:1", refusal: "c (service web of project shop) or d (service web of project shop)"},
		{key: "radio", tag: "radio:1", refusal: "g (service radio of project shop) or h (service radio of project shop-outside)"},
	} {
		got, err := composeDigests(predecessors, "shop", &api.ServiceSpec{
			Annotations: &api.Annotations{Name: "shop_" + c.key},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: c.tag, Mounts: c.mounts}}},
		})
		if c.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s with %s: got %v, %v, want a refusal with %q", c.key, c.tag, got, err, c.refusal)
			}
		} else if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s: got %v, %v, want %q", c.key, c.tag, got, err, c.want)
		}
	}
}
