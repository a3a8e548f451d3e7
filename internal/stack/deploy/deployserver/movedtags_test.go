package deployserver

import (
	"context"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/stacktest"
	"skep/model"
	"skep/store"
)

func TestRollbackToATagThatHasMovedIsRefused(t *testing.T) {
	t.Parallel()
	older, newer := "sha256:"+strings.Repeat("1", 64), "sha256:"+strings.Repeat("2", 64)
	ran := &skep.ImageUse{Project: "app", Service: "web", Tag: "web:1", Digests: []string{older}}
	for name, c := range map[string]struct {
		use *skep.ImageUse
		// second is the image of the second revision, and tagged the registry's answer, if any.
		second, tagged string
		refused        bool
	}{
		"the tag has moved":            {use: ran, second: "web:1@" + newer, tagged: newer, refused: true},
		"it has moved after a new tag": {use: ran, second: "web:2@" + newer, tagged: newer, refused: true},
		"the tag has stayed":           {use: ran, second: "web:2@" + newer, tagged: older},
		"the registry does not answer": {use: ran, second: "web:1@" + newer},
		"no task is replaced":          {use: ran, second: "web:1", tagged: newer},
		"the earlier image is unknown": {use: &skep.ImageUse{Service: "other"}, second: "web:1@" + newer, tagged: newer},
		"it may have been built there": {
			use: &skep.ImageUse{Service: "web", Tag: "web:1", Digests: []string{older}, MayBeLocal: true}, second: "web:1@" + newer, tagged: newer,
		},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		web := func(image string, replicas uint64) *skep.StackPart {
			return stacktest.ServicePart(stacktest.ContainerService("web", image, replicas))
		}
		f.MustDeploy(web("web:1", 1))
		err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			n, _ := tx.Nodes.Get("n0")
			return claims.NewIndex(tx.Snapshot).Request(tx.Snapshot, n).Record(tx, &skep.VolumeReport{ImageUses: []*skep.ImageUse{c.use}})
		})
		if err != nil {
			t.Fatal(err)
		}
		f.MustDeploy(web(c.second, 2))
		l := New(f.Planner, Config{LookUp: func(_ context.Context, _ *store.Snapshot, services []*api.Service) []*outdated.Result {
			update := &skep.ImageUpdate{Service: store.NameOf(services[0]), Image: imageOf(services[0].Spec.Task)}
			if !strings.HasSuffix(update.Image, c.tagged) {
				update.NewDigest = c.tagged
			}
			return []*outdated.Result{{ImageUpdate: update}}
		}})
		r := f.Request([]*skep.StackPart{web("web:1", 1)})
		r.Options.Rollback, r.Options.Record = true, &skep.StackRecord{Id: "back", Restores: 1}
		r.Options.Deploy, r.Options.Services = &skep.DeployOptions{}, nil
		if !c.refused {
			if err := l.checkTagsStayed(t.Context(), r); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		before := f.Store.Read()
		_, err = l.Submit(t.Context(), r)
		if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "'image: web:1@"+older+"'") || f.Store.Read() != before {
			t.Errorf("%s: got %v", name, err)
		}
		l.pinMovedTags(t.Context(), r)
		if got := imageOf(r.Services[0].Spec.Task); got != "web:1@"+older {
			t.Errorf("%s: a rollback with data gets the image %s", name, got)
		}
	}
}
