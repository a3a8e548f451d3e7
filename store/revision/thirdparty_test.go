package revision_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

func specWithImage(image string) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "app_db", Labels: map[string]string{model.StackLabel: "app"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
	}
}

func TestWhichImagesAreThirdParty(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// deploys has a user and an image for each revision.
		deploys []string
		want    bool
	}{
		"pulled by an admin":             {[]string{"admin db@1"}, true},
		"kept by a deploy user":          {[]string{"admin db@1", "ci db@1"}, true},
		"the admin's revision is gone":   {append([]string{"admin db@1"}, slices.Repeat([]string{"ci db@1"}, 30)...), true},
		"replaced by an admin":           {[]string{"ci db@1", "admin db@2"}, true},
		"pulled by a deploy user":        {[]string{"ci db@1"}, false},
		"replaced by a deploy user":      {[]string{"admin db@1", "ci db@2"}, false},
		"a deploy user's, kept by admin": {[]string{"ci db@1", "admin db@1"}, false},
		"a build":                        {[]string{"admin " + state.ImageHost + "/app/db@1"}, false},
		"a hand-built tag":               {[]string{"admin me/db:1"}, false},
	} {
		s := store.NewLocal(store.Config{Freeze: true})
		ci := &skep.User{Id: "ci", Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY}}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return collection.Users().Put(tx, ci) }); err != nil {
			t.Fatal(err)
		}
		var user, image string
		for i, deploy := range c.deploys {
			user, image, _ = strings.Cut(deploy, " ")
			content := &skep.StackContent{Services: []*skep.StackService{{Spec: specWithImage(image)}}}
			if err := revision.Add(t.Context(), s, "app", &skep.StackRevision{RecordId: fmt.Sprint(i), User: user}, content); err != nil {
				t.Fatal(err)
			}
		}
		if got := revision.IsThirdParty(s.Read(), &api.Service{Spec: specWithImage(image)}, image); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
