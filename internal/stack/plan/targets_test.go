package plan_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func holding(s *skep.StackService) { s.Spec.Annotations.Labels[state.LocalDataLabel] = "hold" }

func TestAnImageVolumeDoesNotTakeThePathOfDataUnasked(t *testing.T) {
	t.Parallel()
	for source, kind := range map[string]api.Mount_Type{"app_own": api.Mount_VOLUME, "/srv/db": api.Mount_BIND} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(holding, mounting(kind, source, "/var/db")))
		parent := mounting(kind, source, "/var")
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent)), "app_db:/var/db: it would start with an empty volume at /var/db", source+" there")

		imageWithOtherPath := func(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/var"} }
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent, imageWithOtherPath)))

		// The loss is accepted once.
		f.MustApply(imageDB(holding, parent))
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent, newLevel)))
	}
}

func TestEachTargetOfAVolumeIsComparedOnce(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	scaled := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	first := mounting(api.Mount_VOLUME, "app_own", "/backup")
	f.MustApply(imageDB(holding, scaled, first, mounting(api.Mount_VOLUME, "app_own", "/var/db")))
	expectDataLoss(t, f.MustPlan(imageDB(holding, scaled, first)), "app_db:/var/db: ")
}

func TestARemovedServiceDoesNotExchangeItsImageVolumeUnasked(t *testing.T) {
	t.Parallel()
	mistyped, corrected := mounting(api.Mount_VOLUME, "app_own", "/var/bd"), mounting(api.Mount_VOLUME, "app_own", "/var/db")
	for _, isRenewed := range []bool{false, true} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(mistyped))
		if isRenewed {
			f.MustApply(imageDB(mistyped, renewed("20261231235959")))
		}
		removeServices(t, f)
		expectDataLoss(t, f.MustPlan(imageDB(corrected)), "would start without volume app_db.1.var.db", "restore the mounts that it had")
		expectDataLoss(t, f.MustPlan(imageDB(mistyped)))
		expectDataLoss(t, f.MustPlan(imageDB(mistyped, mounting(api.Mount_TMPFS, "", "/var/db"))))

		// The loss is accepted once.
		f.MustApply(imageDB(corrected))
		removeServices(t, f)
		expectDataLoss(t, f.MustPlan(imageDB(corrected)))
	}
}
