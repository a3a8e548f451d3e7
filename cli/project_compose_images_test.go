package cli

import (
	"strings"
	"testing"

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
	}
	for _, c := range []struct{ key, tag, want string }{
		{"db", "db:1", "a"}, {"replica", "db:1", "b"}, {"db", "db:2", ""}, {"new", "cache:1", "e"}, {"new", "db:1", ""},
	} {
		if got, err := composeDigests(predecessors, "shop_"+c.key, c.tag); err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s: got %v, %v, want %q", c.key, c.tag, got, err, c.want)
		}
	}
	if _, err := composeDigests(predecessors, "shop_web", "web:1"); err == nil || !strings.Contains(err.Error(), "c and d") {
		t.Errorf("different images on two machines: got %v", err)
	}
}
