package composehistory

import (
	"strings"
	"testing"
)

func TestOnlyALaterTaskOfTheServiceFollowsABuild(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		project, service string
		at               int64
		follows          bool
	}{
		{"shop", "shop_db", 100, true},
		{"shop-outside", "shop_db", 101, true},
		{"shop", "shop_db", 99, false},
		{"shop", "shop_web", 101, false},
		{"blog", "shop_db", 101, false},
	} {
		list := []Predecessor{{Project: c.project, Service: "db", Created: 100, Build: Build{ImageID: digestOf("a")}}}
		changed := noteTaskImage(list, c.service, "new", c.at)
		if changed != c.follows || (list[0].reported().GetBuild().GetTaskImage() == "new") != c.follows {
			t.Errorf("%+v: got %+v, changed = %t", c, list[0].Build, changed)
		}
	}
}

func digestOf(hex string) string { return "sha256:" + strings.Repeat(hex, 64) }
